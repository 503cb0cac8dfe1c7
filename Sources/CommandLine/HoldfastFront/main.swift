internal import HoldfastFastPath

FastPath.main()
