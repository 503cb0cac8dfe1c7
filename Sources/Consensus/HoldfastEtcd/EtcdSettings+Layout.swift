package import HoldfastStoreSettings

extension EtcdSettings: StoreLayout {
    package func location(of cluster: String) -> (text: String, alternative: String) {
        (self.prefix(of: cluster), "set another 'prefix' under 'engine' and restart the agent")
    }

    package func deleteCommand(for cluster: String) -> String {
        let prefix = self.prefix(of: cluster)
        return "'etcdctl del \(prefix)head' and 'etcdctl del --prefix \(prefix).rows/'"
    }
}
