import NIOHTTP1
import Testing

@testable import HoldfastCommand

@Suite("Access to 'holdfast ui'")
struct UISessionTests {
    /// A session in which a browser has logged in.
    private struct Browser {
        static let origin = "http://127.0.0.1:7490"
        var session = UISession(port: 7490)
        var cookie = ""

        var loginPath: String { String(self.session.loginURL.dropFirst(Self.origin.count)) }
        var token: String {
            let page = self.session.addingToken(to: Array(#"<form method="post">"#.utf8))
            return String(String(decoding: page, as: UTF8.self).dropLast(2).suffix(32))
        }

        static func loggedIn() -> Browser {
            var browser = Browser()
            if case .logIn(let cookie) = browser.send(.GET, browser.loginPath) {
                browser.cookie = String(cookie.prefix { $0 != ";" })
            }
            return browser
        }

        /// Sends a request as a page of the dashboard would, except for `changes`.
        mutating func send(
            _ method: HTTPMethod, _ uri: String, _ changes: [String: String?] = [:],
            body: String = "", after delay: Duration = .zero
        ) -> UISession.Decision {
            let usual: [String: String?] = [
                "host": "127.0.0.1:7490", "sec-fetch-site": "same-origin", "cookie": self.cookie,
                "origin": method == .POST ? Self.origin : nil,
            ]
            let headers = usual.merging(changes) { $1 }.compactMapValues { $0 }
            return self.session.decide(
                HTTPRequestHead(
                    version: .http1_1, method: method, uri: uri,
                    headers: HTTPHeaders(headers.map { ($0.key, $0.value) })),
                body: body, now: .now + delay)
        }
    }

    private static func isRefused(_ decision: UISession.Decision) -> Bool {
        if case .refuse = decision { true } else { false }
    }

    @Test("The URL logs in once, and neither another site nor a prefetch uses it up")
    func login() {
        var browser = Browser()
        let (path, prefix) = (browser.loginPath, browser.session.prefix)
        for change in [["sec-fetch-site": "cross-site"], ["sec-purpose": "prefetch"]] {
            #expect(Self.isRefused(browser.send(.GET, path, change)))
        }
        #expect(Self.isRefused(browser.send(.GET, path, after: .seconds(601))))
        #expect(Self.isRefused(browser.send(.GET, String(path.dropLast()))))
        guard case .logIn(let cookie) = browser.send(.GET, path, ["sec-fetch-site": "none"]) else {
            Issue.record("the first use was refused")
            return
        }
        #expect(cookie.hasSuffix("; Path=\(prefix); HttpOnly; SameSite=Strict"))
        #expect(Self.isRefused(browser.send(.GET, path)))
    }

    @Test(
        "One wrong header is enough to refuse a page or an action",
        arguments: [
            ["host": "evil.example:7490"], ["host": "localhost:7490"], ["host": nil],
            ["cookie": nil], ["cookie": "holdfast_ui="], ["sec-fetch-site": "cross-site"],
            ["sec-fetch-site": "same-site"], ["origin": "http://127.0.0.1:7491"],
            ["origin": "null"],
        ] as [[String: String?]])
    func foreignRequests(change: [String: String?]) {
        var browser = Browser.loggedIn()
        let (prefix, form) = (browser.session.prefix, "csrf=\(browser.token)&key=a+b%2B")
        #expect(browser.send(.GET, prefix) == .fetch(target: "/ui/?controls=1"))
        #expect(
            browser.send(.POST, prefix + "action", body: form)
                == .act(form: ["csrf": browser.token, "key": "a b+"]))
        #expect(Self.isRefused(browser.send(.GET, prefix, change)))
        #expect(Self.isRefused(browser.send(.POST, prefix + "action", change, body: form)))
    }

    @Test("The cookie is not enough without the prefix, the origin and the token")
    func missingSecrets() {
        var browser = Browser.loggedIn()
        let (action, form) = (browser.session.prefix + "action", "csrf=\(browser.token)")
        #expect(Self.isRefused(browser.send(.GET, UISession(port: 7490).prefix)))
        #expect(Self.isRefused(browser.send(.POST, action, ["origin": nil], body: form)))
        #expect(Self.isRefused(browser.send(.POST, action, body: "do=stop&key=a")))
        #expect(Self.isRefused(browser.send(.POST, action, body: "csrf=\(Browser().token)")))
        let shadowed = ["cookie": "holdfast_ui=other; \(browser.cookie)"]
        #expect(!Self.isRefused(browser.send(.POST, action, shadowed, body: form)))
    }

    @Test(
        "Neither a path nor a redirect leaves the dashboard",
        arguments: ["../v1/kv", "..", "/evil.example", "%2e%2e", "http://evil", "job?a\r\nb: c"])
    func paths(path: String) {
        var browser = Browser.loggedIn()
        let prefix = browser.session.prefix
        #expect(Self.isRefused(browser.send(.GET, prefix + path)))
        #expect(
            browser.session.location(of: path, name: "error", message: "a b")
                == prefix + "?error=a%20b")
    }

    @Test("A redirect replaces an earlier message, and only POST forms get the token")
    func pages() {
        let browser = Browser()
        #expect(
            browser.session.location(of: "job?key=a&error=x", name: "notice", message: "ok")
                == browser.session.prefix + "job?key=a&notice=ok")
        let page = Array(#"<form method="get"></form>&lt;form method="post"&gt;<p>end"#.utf8)
        #expect(browser.session.addingToken(to: page) == page)
    }
}
