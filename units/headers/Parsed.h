// What nearly each of the 283 C++ files of BoringSSL, in swift-nio-ssl, includes. units/build has it
// parsed once, as a module: that is three quarters of the time that they take otherwise.
#include <algorithm>
#include <array>
#include <atomic>
#include <cstdlib>
#include <cstring>
#include <iterator>
#include <limits>
#include <memory>
#include <new>
#include <optional>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>

#include <CNIOBoringSSL.h>
