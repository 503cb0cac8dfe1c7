/// The place of each cluster's data in an external store, for messages.
package protocol StoreLayout: Sendable {
    /// Returns the place of a cluster's data, and the way to choose another.
    func location(of cluster: String) -> (text: String, alternative: String)

    /// Returns the quoted commands that delete a cluster's data, and nothing else.
    func deleteCommand(for cluster: String) -> String
}
