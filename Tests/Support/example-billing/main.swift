import Foundation
import Holdfast

func addInvoice(token: FencingToken) throws {
    let transaction = """
        SET LOCAL idle_in_transaction_session_timeout = '10s';
        CALL check_fence('billing/leader', \(token));
        INSERT INTO invoices VALUES (100);
        """
    let psql = try Process.run(URL(filePath: "/usr/bin/psql"), arguments: ["-1qc", transaction])
    psql.waitUntilExit()
    guard psql.terminationStatus == 0 else { exit(1) }
}

let client = HoldfastClient()
try await client.withLock("billing/leader", resignsOnDrain: true) { token in
    _ = try await client.put(
        "leader", "swift", in: "billing", condition: .always,
        lifetime: Lifetime(key: "billing/leader"), fence: token)
    while true {
        try addInvoice(token: token)
        try await Task.sleep(for: .seconds(1))  // Throws when the lock is lost.
    }
}
