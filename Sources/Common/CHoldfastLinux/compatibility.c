#include <math.h>

/*
 * The Swift runtime refers to hypotf. In the C library, that symbol has the version 2.35, so the
 * programs would not load on RHEL 9. The squares of two floats cannot overflow a double.
 */
__attribute__((weak, visibility("hidden"))) float hypotf(float x, float y) {
    if (isinf(x) || isinf(y)) return INFINITY;
    return (float)sqrt((double)x * x + (double)y * y);
}
