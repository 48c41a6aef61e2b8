// SPDX-License-Identifier: Apache-2.0
// Quotes the arguments of a command that an operator may paste into a POSIX shell.

const shellWord = (word: string): string => (/^[\w/.:=+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`)

export const shellWords = (words: readonly string[]): string => words.map(shellWord).join(' ')
