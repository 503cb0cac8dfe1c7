package import HoldfastStoreSettings

extension PostgreSQLSettings: StoreLayout {
    package func location(of cluster: String) -> (text: String, alternative: String) {
        ("the name \(cluster)", "use another name, or another database in 'engine'")
    }

    package func deleteCommand(for cluster: String) -> String {
        let condition = "WHERE cluster = '\(cluster.replacing("'", with: "''"))'"
        return "\"DELETE FROM holdfast_heads \(condition); DELETE FROM holdfast_rows \(condition)\""
    }
}
