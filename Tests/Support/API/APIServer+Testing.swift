package import HoldfastAPI
package import HoldfastServer
package import NIOCore

extension APIServer {
    /// Creates a server without a dashboard, an audit trail or a log.
    package convenience init(
        path: String, access: APIAuthorizationPolicy, limits: APILimits = APILimits(),
        router: Router, on loop: any EventLoop
    ) {
        self.init(
            path: path, access: access, limits: limits, router: router, dashboard: nil,
            auditsValues: false, on: loop, onAudit: { _, _ in }, onFault: { _ in })
    }
}
