internal import ArgumentParser
internal import HoldfastAPI

extension RecoveryHoldNotice {
    static let aboveHelp = ArgumentHelp(
        """
        The highest fencing token ever issued. New tokens are above it even if a clock is or was \
        wrong.
        """, valueName: "number")
}
