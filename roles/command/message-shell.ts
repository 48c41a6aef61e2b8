// SPDX-License-Identifier: Apache-2.0
// Gives `robustmq pub`, `sub` and `bench` access to the terminal, files and network.
import type { BenchShell } from '#cli'
import { CryptoRandom, NodeClock, NodeFileReader, openSocket } from '#runtime'
import { openMqtt } from './mqtt-client.ts'
import { promptForPassword } from './password-prompt.ts'

/** The protocol's maximum; brokers usually accept less. */
const PACKET_BYTES_MAX = 268_435_455

export interface MessageProcess {
  readonly pid: number
  readonly stdin: NodeJS.ReadStream
  readonly stdout: NodeJS.WriteStream
  readonly stderr: NodeJS.WriteStream
  once(signal: 'SIGINT' | 'SIGTERM', handle: () => void): unknown
}

export function openMessageShell(process: MessageProcess): BenchShell {
  const { stdin, stdout, stderr } = process
  const interrupted = new Promise<void>((resolve) => {
    process.once('SIGINT', resolve)
    process.once('SIGTERM', resolve)
    // `robustmq sub … | head` ends when head does.
    stdout.on('error', () => resolve())
  })
  return {
    clock: new NodeClock(),
    random: new CryptoRandom(),
    out: (bytes) => new Promise((resolve) => void stdout.write(bytes, () => resolve())),
    err: (text) => void stderr.write(text),
    readFile: (path) => new NodeFileReader(PACKET_BYTES_MAX).read(path),
    listFiles: (directory) => new NodeFileReader().list(directory),
    processId: process.pid,
    input: () => stdin,
    promptPassword: async (prompt) => {
      if (!stdin.isTTY) return undefined
      const password = await promptForPassword(stdin, (text) => stderr.write(text), { prompt, isNew: false })
      return password === undefined || password.length === 0 ? undefined : password.toString()
    },
    openMqtt,
    openSocket,
    interrupted,
  }
}
