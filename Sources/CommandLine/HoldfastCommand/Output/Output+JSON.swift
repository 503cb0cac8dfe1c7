internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON
internal import HoldfastJSONEncoder
internal import HoldfastSpec

extension Output {
    /// Prints a document as indented JSON, or on a single line if `singleLine` is set.
    ///
    /// The `env` values of jobs are hidden unless `showsEnvironment` is set.
    static func json(
        _ document: some Encodable, singleLine: Bool = false, showsEnvironment: Bool = false
    ) throws(CommandFailure) {
        var document: any Encodable = document
        if !showsEnvironment, var key = document as? KeyDocument {
            key.job = key.job?.hidingEnvironment()
            document = key
        } else if !showsEnvironment, var list = document as? KeyList {
            for index in list.keys.indices {
                list.keys[index].job = list.keys[index].job?.hidingEnvironment()
            }
            document = list
        }
        do {
            Self.write(try JSON.encode(document, pretty: !singleLine) + Array("\n".utf8))
        } catch {
            throw CommandFailure(
                summary: "cannot encode the output as JSON", why: error.description,
                next: "report this as a bug", exitStatus: .software)
        }
    }
}
