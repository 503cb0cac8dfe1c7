import Testing

/// Checks what a package that depends on the `Holdfast` library has to build.
@Suite("Library dependencies")
struct LibraryDependencyTests {
    /// The products of other packages that the library may use, by their names in the manifest.
    ///
    /// None of them needs a Debian package or compiles BoringSSL.
    private static let allowedProducts: Set = ["nioCore", "nioPosix", "nioHTTP", "system"]

    /// Returns the dependencies of a Swift module, as written in the manifest.
    ///
    /// Targets keep their quotation marks, and products of other packages have none. The result is
    /// `nil` for any other kind of target, such as a system library.
    private static func dependencies(of target: String, in manifest: String) throws -> [String]? {
        let declaration = try Regex<(Substring, Substring?)>(
            #"module\("\w+/\#(target.dropFirst())(?:\)|,\[([^\]]*)\])"#)
        return manifest.firstMatch(of: declaration).map {
            ($0.1 ?? "").split(separator: ",").map(String.init)
        }
    }

    @Test(
        "The library depends only on its own Swift modules, swift-system and SwiftNIO without TLS")
    func dependencyClosure() throws {
        let manifest = try SourceFile.text(of: "Package.swift").filter { !$0.isWhitespace }
        let product = try #require(
            manifest.firstMatch(of: /\.library\(name:"Holdfast",targets:\[([^\]]*)\]/))
        var pending = product.1.split(separator: ",").map(String.init)
        var closure: Set<String> = []
        while let name = pending.popLast() {
            guard closure.insert(name).inserted, !Self.allowedProducts.contains(name) else {
                continue
            }
            pending += try #require(
                try Self.dependencies(of: name, in: manifest),
                "the library must not depend on \(name)")
        }
        // Fail if the manifest's layout changes so that the search finds too little.
        #expect(closure.isSuperset(of: [#""HoldfastCore""#, "nioCore"]))
    }
}
