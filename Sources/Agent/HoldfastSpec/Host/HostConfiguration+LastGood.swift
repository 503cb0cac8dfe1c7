extension HostConfiguration {
    /// Returns these settings for use in place of an unusable file, without any access that the file may have revoked.
    ///
    /// `bytes` are the contents of that file, or `nil` if it cannot be read.
    package func withAccess(ofUnusable bytes: [UInt8]?, file: String) -> Self {
        let rules = bytes.map { HostConfigurationParser.accessRules(in: $0, file: file) }
        let old = self.access
        var result = self
        result.access = rules?.access ?? old.revoked
        // A misspelled 'access' looks like none, whose defaults must not open what was closed.
        result.access.others = result.access.others.limited(to: old.others)
        result.access.http = result.access.http.limited(to: old.http)
        if result.access.locks == nil {
            result.access.locks = result.access.grants.isEmpty ? old.revoked.locks : old.locks
        }
        if result.access.group == nil, old.group != nil { result.access.isGroupSuspended = true }
        result.api?.roles =
            rules?.api?.clientCA == self.api?.clientCA ? rules?.api?.roles ?? [:] : [:]
        return result
    }
}

extension HostConfiguration.AccessControl {
    /// These rules without any grant or role.
    fileprivate var revoked: Self {
        var access = Self(others: self.others.limited(to: .state), group: self.group)
        (access.http, access.quota, access.isGroupSuspended) = (
            self.http.limited(to: .state), self.quota, true
        )
        // The list grants nothing without operators, and their stored jobs still need it.
        access.operatorUsers = self.operatorUsers
        // The grants have kept other users from their names.
        access.locks = self.grants.isEmpty ? self.locks : []
        return access
    }
}

extension HostConfiguration.AccessControl.Visibility {
    fileprivate func limited(to other: Self) -> Self {
        Self.allCases.first { $0 == self || $0 == other } ?? .nothing
    }
}
