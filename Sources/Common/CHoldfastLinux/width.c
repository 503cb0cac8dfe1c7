#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <locale.h>
#include <wchar.h>

int holdfast_character_width(uint32_t character) {
    static _Thread_local locale_t unicode;
    if (!unicode) unicode = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
    locale_t before = uselocale(unicode);
    int width = wcwidth((wchar_t)character);
    uselocale(before);
    return width < 0 ? 1 : width;
}
