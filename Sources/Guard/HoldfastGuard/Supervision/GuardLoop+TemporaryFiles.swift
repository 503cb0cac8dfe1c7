import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Removes the private temporary directories of runs that have ended.
extension GuardLoop {
    /// Starts a helper that removes them, if one is due and the previous helper has finished.
    func removeTemporaryFilesIfDue() {
        guard self.needsTemporaryFileRemoval, let incarnation = self.tag.incarnation,
            self.temporaryFileRemover.map(self.helpers.contains) != true
        else { return }
        let helper = try? HelperProcess { _ in
            let live = Set(self.children.compactMap { $0?.cgroup.launchNumber })
            // The guard starts further runs while the helper reads the directories.
            PrivateTemporaryDirectory.removeEnded(of: incarnation) {
                $0 <= self.launchCount && !live.contains($0)
            }
        }
        guard let helper else { return }
        self.helpers.insert(helper.processID)
        self.temporaryFileRemover = helper.processID
        self.needsTemporaryFileRemoval = false
    }
}

extension LaunchSpec {
    /// Whether the runner creates private temporary directories for this launch.
    var hasTemporaryFiles: Bool {
        guard !self.plan.isEmpty else { return false }
        var reader = ByteReader(self.plan)
        return (try? ByteCodec.plan.read(&reader))?.protections.contains(.tmp) == true
    }
}
