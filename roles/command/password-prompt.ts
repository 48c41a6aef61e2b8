// SPDX-License-Identifier: Apache-2.0
// Prompts for a password without echoing it. A new password must be typed twice.

export interface TerminalInput extends AsyncIterable<Buffer> {
  setRawMode(isRaw: boolean): unknown
}

const CTRL_C = 0x03
const CTRL_D = 0x04
const CTRL_U = 0x15
const BACKSPACES: readonly number[] = [0x08, 0x7f]
const ENDS: readonly number[] = [0x0a, 0x0d, CTRL_D]

export interface PasswordPrompt {
  readonly prompt: string
  readonly isNew: boolean
}

/** Returns undefined if the user cancels or the two entries differ. */
export async function promptForPassword(
  input: TerminalInput,
  write: (text: string) => void,
  { prompt, isNew }: PasswordPrompt = { prompt: 'Password', isNew: true },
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
          if (lines.length === 2) return confirmed(lines, write)
        }
      }
    return undefined
  } finally {
    input.setRawMode(false)
  }
}

/** Removes the last UTF-8 character, including its continuation bytes. */
function withoutLast(line: readonly number[]): number[] {
  const last = line.findLastIndex((byte) => (byte & 0xc0) !== 0x80)
  return line.slice(0, Math.max(last, 0))
}

function confirmed([first, second]: readonly Buffer[], write: (text: string) => void): Buffer | undefined {
  if (first !== undefined && second !== undefined && first.equals(second)) return first
  write('the passwords do not match\n')
  return undefined
}
