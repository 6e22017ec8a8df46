// Marks every program that links the library with an ELF note, whose owner is "ddlaunch" and whose type is 1.
//
// The launcher looks for the note in run/linked_libraries.cpp. Linkers keep notes when they drop unused sections, and
// strip keeps them too. Each file through which a program can enter the static library includes this header.
#pragma once

asm(R"(
    .pushsection .note.ddlaunch, "a", %note
    .balign 4
    .long 9, 0, 1
    .asciz "ddlaunch"
    .balign 4
    .popsection
)");
