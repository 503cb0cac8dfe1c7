/// The launch specification of one agent, guard or store in a development cluster.
struct DevProcessSpec: Hashable {
    enum Role: String, Hashable {
        case guardProcess = "guard"
        case agent
        case store = "server"
    }

    var host: String
    var role: Role
    var executable: String
    var arguments: [String]
    /// The path of the file that receives standard output and standard error.
    var logPath: String
}
