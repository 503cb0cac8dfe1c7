import Testing

@testable import HoldfastDashboard

@Suite("HTML templates")
struct HTMLTemplateTests {
    private static func render(_ text: String, _ fields: TemplateFields = [:]) throws -> String {
        let template = try HTMLTemplate(text) { ["item": "<{{.}}>", "loop": "{{>loop}}"][$0] }
        return String(decoding: try template.render(fields), as: UTF8.self)
    }

    @Test("Values are escaped for text, attributes and URLs, and are never parsed as tags")
    func escaping() throws {
        let fields: TemplateFields = ["a": "<b x=\"1\" y='2'>&{{a}}\u{202E}"]
        #expect(
            try Self.render("{{a}}", fields)
                == #"&lt;b x=&quot;1&quot; y=&#39;2&#39;&gt;&amp;{{a}}\u{202E}"#)
        #expect(try Self.render("{{%a}}", ["a": "a/b&c=\" +"]) == "a%2Fb%26c%3D%22%20%2B")
    }

    @Test("Sections repeat lists, skip empty values, and prefer inner names")
    func sections() throws {
        let rows: [TemplateFields] = [["name": "inner"], [:], ["name": String?.none]]
        let fields: TemplateFields = [
            "name": "outer", "rows": rows, "words": ["a", "b"], "zero": 0, "none": [String](),
        ]
        #expect(try Self.render("{{#rows}}{{name}};{{/rows}}", fields) == "inner;outer;;")
        #expect(try Self.render("{{#words}}{{>item}}{{/words}}", fields) == "<a><b>")
        #expect(try Self.render("{{#zero}}a{{/zero}}{{^none}}b{{/none}}{{zero}}", fields) == "b0")
        #expect(try Self.render("{{^rows}}a{{/rows}}", fields) == "")
    }

    @Test(
        "Malformed templates and undefined names are errors",
        arguments: [
            "{{a", "{{#a}}", "{{#a}}{{/b}}", "{{>missing}}", "{{>loop}}", "{{b}}", "{{{a}}}",
        ]
    )
    func errors(text: String) {
        #expect(throws: HTMLTemplate.Invalid.self) { try Self.render(text, ["a": "1"]) }
    }

    @Test("Every embedded template parses, and needs nothing that the security policy forbids")
    func embeddedFiles() throws {
        #expect(DashboardFiles.assets.allSatisfy { DashboardFiles.texts[$0.name] != nil })
        let templates = DashboardFiles.texts.filter { $0.key.hasSuffix(".html") }
        #expect(templates.count > 10)
        for (name, text) in templates {
            _ = try DashboardFiles.template(String(name.dropLast(5)))
            for forbidden in ["style=", "<style", "<script>", " onclick", "//"] {
                #expect(!text.contains(forbidden), "\(name)")
            }
            // An unquoted attribute would defeat the escaping.
            #expect(!text.replacing(/="[^"]*"/, with: "").contains("="), "\(name)")
        }
    }
}
