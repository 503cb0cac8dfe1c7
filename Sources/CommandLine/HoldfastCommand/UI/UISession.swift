internal import HoldfastCore
internal import NIOHTTP1

/// Decides which requests to `holdfast ui` come from the browser of the user who started it.
///
/// Every local user and every web site can send requests to a loopback port. The user's browser
/// exchanges a one-time ticket for two secrets, and each later request needs both:
///
/// - A cookie, which the browser's history and address bar do not reveal.
/// - A path prefix. Browsers send the cookies of 127.0.0.1 to all of its ports, so the cookie is
///   limited to this prefix. A server on another port cannot name the prefix, and never receives it.
struct UISession {
    /// The answer to a request.
    enum Decision: Equatable {
        /// Set `cookie`, and redirect to the overview.
        case logIn(cookie: String)
        /// Fetch `target` from the agent.
        case fetch(target: String)
        /// Carry out the action that the form describes.
        case act(form: [String: String])
        case refuse(status: Int, why: String)
    }

    /// How long the one-time URL can be used.
    static let ticketLifetime = Duration.seconds(600)
    private static let cookieName = "holdfast_ui"
    private static let csrfField = "csrf"

    /// The path of the overview, which starts and ends with a slash.
    let prefix = "/\(Self.makeSecret())/"
    private let ticket = Self.makeSecret()
    private let cookie = Self.makeSecret()
    private let csrfToken = Self.makeSecret()
    private let port: Int
    private let ticketExpiry: ContinuousClock.Instant
    private var isTicketUsed = false

    init(port: Int, now: ContinuousClock.Instant = .now) {
        self.port = port
        self.ticketExpiry = now + Self.ticketLifetime
    }

    /// The host and port as browsers write them in the `Host` and `Origin` headers.
    private var authority: String { self.port == 80 ? "127.0.0.1" : "127.0.0.1:\(self.port)" }

    /// The one-time URL.
    var loginURL: String { "http://\(self.authority)/login/\(self.ticket)" }

    /// Returns 128 bits from the system's cryptographic generator, as 32 hexadecimal digits.
    private static func makeSecret() -> String {
        (0..<32).map { _ in String(Int.random(in: 0..<16), radix: 16) }.joined()
    }

    /// Compares a text with a secret in a time that does not depend on where they differ.
    private static func matches(_ text: some StringProtocol, _ secret: String) -> Bool {
        text.utf8.count == secret.utf8.count
            && zip(text.utf8, secret.utf8).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }

    mutating func decide(
        _ head: HTTPRequestHead, body: String = "", now: ContinuousClock.Instant = .now
    ) -> Decision {
        // Any other name may indicate a DNS rebinding attack.
        guard head.headers["host"] == [self.authority] else {
            return .refuse(status: 421, why: "use the address \(self.authority)")
        }
        guard head.method == .GET || head.method == .POST else {
            return .refuse(status: 405, why: "only GET and POST are allowed")
        }
        guard self.isFromOwnOrigin(head) else {
            return .refuse(
                status: 403,
                why: "this request comes from another site; paste the URL into the address bar")
        }
        if head.method == .GET, Self.matches(head.uri, "/login/\(self.ticket)") {
            return self.logIn(head, now: now)
        }
        guard Self.matches(head.uri.prefix(self.prefix.count), self.prefix), self.hasCookie(head)
        else {
            return .refuse(
                status: 403, why: "you are not logged in; open the URL that 'holdfast ui' printed")
        }
        let path = head.uri.dropFirst(self.prefix.count)
        guard head.method == .POST else {
            return Self.page(path, dropping: ["controls"], adding: "controls=1")
                .map { .fetch(target: "/ui/" + $0) }
                ?? .refuse(status: 404, why: "there is no such page")
        }
        guard path == "action", let form = Self.parseForm(body),
            Self.matches(form[Self.csrfField] ?? "", self.csrfToken)
        else { return .refuse(status: 403, why: "the form is not valid; reload the page") }
        return .act(form: form)
    }

    /// Returns whether a page of this server or the user made the request.
    ///
    /// Another port of 127.0.0.1 is `same-site`, which `SameSite` cookies do not keep out.
    private func isFromOwnOrigin(_ head: HTTPRequestHead) -> Bool {
        let (sites, origins) = (head.headers["sec-fetch-site"], head.headers["origin"])
        let isRead = head.method == .GET
        return sites.allSatisfy { $0 == "same-origin" || isRead && $0 == "none" }
            && (origins == ["http://\(self.authority)"] || isRead && origins.isEmpty)
    }

    private mutating func logIn(_ head: HTTPRequestHead, now: ContinuousClock.Instant) -> Decision {
        // A browser may load a URL while it is being pasted, and then discard the response.
        guard head.headers["sec-purpose"].isEmpty, head.headers["purpose"].isEmpty else {
            return .refuse(status: 403, why: "this URL cannot be loaded in advance")
        }
        guard !self.isTicketUsed, now < self.ticketExpiry else {
            return .refuse(
                status: 403,
                why: "this URL \(self.isTicketUsed ? "was already used" : "has expired"); stop "
                    + "'holdfast ui' and run it again")
        }
        self.isTicketUsed = true
        return .logIn(
            cookie:
                "\(Self.cookieName)=\(self.cookie); Path=\(self.prefix); HttpOnly; SameSite=Strict")
    }

    /// Returns whether any cookie has the secret, because other ports can add cookies of any name.
    private func hasCookie(_ head: HTTPRequestHead) -> Bool {
        head.headers["cookie"].flatMap { $0.split(separator: ";") }.contains {
            Self.matches($0.drop { $0 == " " }, "\(Self.cookieName)=\(self.cookie)")
        }
    }

    /// Returns the URL of the page `back`, with a message in the parameter `name`.
    ///
    /// An invalid `back` is replaced by the overview.
    func location(of back: String, name: String, message: String) -> String {
        let field = "\(name)=\(PercentEncoding.encode(String(message.prefix(500))))"
        return self.prefix
            + (Self.page(back[...], dropping: ["notice", "error"], adding: field) ?? "?" + field)
    }

    /// Changes the query of the relative URL of a page.
    ///
    /// - Returns: `nil` if the URL could lead anywhere but to the dashboard.
    private static func page(_ url: Substring, dropping names: [Substring], adding field: String)
        -> String?
    {
        let name = url.prefix { $0 != "?" }
        guard url.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F && $0 != UInt8(ascii: "#") }),
            name.first != ".", name.allSatisfy({ $0.isLowercase || $0 == "." || $0 == "-" })
        else { return nil }
        let fields = url.dropFirst(name.count + 1).split(separator: "&").filter { field in
            !names.contains(field.prefix { $0 != "=" })
        }
        return name + "?" + (fields + [field[...]]).joined(separator: "&")
    }

    /// Parses `application/x-www-form-urlencoded`, or returns `nil` if it is malformed.
    private static func parseForm(_ body: String) -> [String: String]? {
        var form: [String: String] = [:]
        for field in String(body.map { $0 == "+" ? " " : $0 }).split(separator: "&") {
            let name = field.prefix { $0 != "=" }
            guard let value = PercentEncoding.decode(field.dropFirst(name.count + 1)),
                form.updateValue(value, forKey: String(name)) == nil
            else { return nil }
        }
        return form
    }

    /// Adds the CSRF token to each form of a page that is sent by POST.
    ///
    /// Pages escape `<` and `>` in all names and output, so only real tags match.
    func addingToken(to page: [UInt8]) -> [UInt8] {
        let start = #"<form method="post""#.utf8
        let field = #"<input type="hidden" name="\#(Self.csrfField)" value="\#(self.csrfToken)">"#
        var result: [UInt8] = []
        for part in page.split(separator: UInt8(ascii: ">"), omittingEmptySubsequences: false) {
            result += part
            guard part.endIndex < page.endIndex else { break }
            result.append(UInt8(ascii: ">"))
            if part.drop(while: { $0 != UInt8(ascii: "<") }).starts(with: start) {
                result += field.utf8
            }
        }
        return result
    }
}
