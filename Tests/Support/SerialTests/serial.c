#include <stdlib.h>

/*
 * Makes Swift Testing run one test at a time, as `swift test --no-parallel` does. Many tests block
 * their thread while they wait for a process. If all started together, the tasks that they wait
 * for would get no thread.
 */
__attribute__((constructor)) static void run_tests_serially(void) {
    setenv("SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH", "1", 0);
}
