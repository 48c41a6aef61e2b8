// SPDX-License-Identifier: Apache-2.0
// A password typed at a terminal, which shows nothing of it. A new one is asked for twice, as nobody sees a slip.

/** Of a terminal's input, what is needed here. */
export interface TerminalInput extends AsyncIterable<Buffer> {
  setRawMode(isRaw: boolean): unknown
}

const CTRL_C = 0x03
const CTRL_D = 0x04
const CTRL_U = 0x15
const BACKSPACES: readonly number[] = [0x08, 0x7f]
const ENDS: readonly number[] = [0x0a, 0x0d, CTRL_D]

export interface PasswordQuestion {
  readonly prompt: string
  readonly isNew: boolean
}

/** Undefined when it was given up, or the two differ. */
export async function askPassword(
  input: TerminalInput,
  write: (text: string) => void,
  { prompt, isNew }: PasswordQuestion = { prompt: 'Password', isNew: true },
): Promise<Buffer | undefined> {
  const lines: Buffer[] = []
  let line: number[] = []
  input.setRawMode(true)
  try {
    write(`${prompt} (not shown): `)
    for await (const chunk of input)
      for (const byte of chunk) {
        if (byte === CTRL_C) return undefined
        if (byte === CTRL_U) line = []
        else if (BACKSPACES.includes(byte)) line = withoutLast(line)
        else if (!ENDS.includes(byte)) line.push(byte)
        else {
          lines.push(Buffer.from(line))
          line = []
          write(lines.length === 1 && isNew ? '\nAgain: ' : '\n')
          if (!isNew) return lines[0]
          if (lines.length === 2) return sameOf(lines, write)
        }
      }
    return undefined
  } finally {
    input.setRawMode(false)
  }
}

/** A character of UTF-8 is its first byte and those after it that begin with the bits 10. */
function withoutLast(line: readonly number[]): number[] {
  const last = line.findLastIndex((byte) => (byte & 0xc0) !== 0x80)
  return line.slice(0, Math.max(last, 0))
}

function sameOf([first, second]: readonly Buffer[], write: (text: string) => void): Buffer | undefined {
  if (first !== undefined && second !== undefined && first.equals(second)) return first
  write('the two are not the same\n')
  return undefined
}
