// SPDX-License-Identifier: Apache-2.0
// Implements the `Shell` of `robustmq ctl`: terminal, HTTP, saved logins and the local node's credentials.

import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBrokerOnly } from '#base/node-kind'
import { hasReference } from '#base/secret/reference'
import { decodeText } from '#base/text/text-file'
import type { ConfiguredNode, Shell } from '#cli'
import { ADMIN_PASSWORD_FILE, ADMIN_TOKEN_FILE } from '#contract/http/admin-files'
import {
  downloadHttp,
  NodeClock,
  NodeFileReader,
  PrivateFile,
  readChunks,
  requireNewFile,
  sendHttp,
  sizeOfFile,
  writeNewFile,
} from '#runtime'
import type { ConfigOptions } from '../arguments.ts'
import { parseConfigText } from '../configuration/configuration.ts'
import { promptForPassword } from './password-prompt.ts'

/** The environment and standard streams of the process. */
export interface Terminal {
  readonly environment: Readonly<Record<string, string | undefined>>
  readonly input: NodeJS.ReadStream
  readonly output: NodeJS.WriteStream
  readonly errors: NodeJS.WriteStream
  readonly signals: Pick<NodeJS.EventEmitter, 'once' | 'off'>
}

const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP']

/** `load` exits the process if the configuration is invalid. */
export function openShell({ environment, input, output, errors, signals }: Terminal, load: (options: ConfigOptions) => Config): Shell {
  const lines = new InputLines(input)
  /** The certificate of the node that --config names, which is then the only server that the command calls. */
  let pinnedCertificate: Buffer | undefined
  return {
    environment,
    clock: new NodeClock(),
    // A terminal without a size, as in some containers, reports 0 columns.
    columns: (output.isTTY && output.columns) || undefined,
    out: (text) => void output.write(text),
    err: (text) => void errors.write(text),
    send: (request) => sendHttp({ ...request, pinnedCertificate }),
    saveBackup: async (request, place) => {
      const { verifyBackup } = await import('#backup')
      return downloadHttp({ ...request, pinnedCertificate }, place, async (name) => JSON.stringify(await verifyBackup(readChunks(name))))
    },
    readText: async (file, bytesMax) => {
      const decoded = decodeText(file === '-' ? Buffer.concat(await input.toArray()) : await new NodeFileReader(bytesMax).read(file))
      if (decoded.kind === 'text') return decoded.text
      throw new PlatformError(ERROR_CODES.invalid, `${file}:${decoded.line}: ${decoded.problem}`)
    },
    readStream: (file) => (file === '-' ? input : readChunks(file)),
    sizeOf: sizeOfFile,
    writeStream: async (file, chunks) => {
      if (file === undefined || file === '-') return await writeAll(output, chunks)
      await requireNewFile(file)
      await writeNewFile(file, chunks)
    },
    interrupted: () =>
      new Promise((resolve) => {
        const onSignal = (): void => {
          for (const signal of STOP_SIGNALS) signals.off(signal, onSignal)
          resolve()
        }
        for (const signal of STOP_SIGNALS) signals.once(signal, onSignal)
      }),
    parseToml: (name, text) => {
      const file = parseConfigText(name, text)
      if (typeof file === 'string') throw new PlatformError(ERROR_CODES.configInvalid, file)
      return file.table
    },
    logins: new PrivateFile(environment, 'login.json'),
    contexts: new PrivateFile(environment, 'contexts.json'),
    promptSecret: async (prompt, isNew) => {
      if (!input.isTTY) return lines.next()
      const typed = { setRawMode: (isRaw: boolean) => input.setRawMode(isRaw), [Symbol.asyncIterator]: () => chunksOf(input) }
      const password = await promptForPassword(typed, (text) => errors.write(text), { prompt, isNew })
      return password === undefined || password.length === 0 ? undefined : password.toString()
    },
    confirm: input.isTTY && errors.isTTY ? (question) => confirm(input, errors, question) : undefined,
    configured: async (file, settings) => {
      const config = load({ file, settings })
      if (config.admin.tls) pinnedCertificate = await new NodeFileReader().read(config.tls.cert)
      return nodeOf(config)
    },
  }
}

async function nodeOf({ httpHost, httpPort, dataPath, roles, admin }: Config): Promise<ConfiguredNode> {
  if (httpPort === 0) throw new PlatformError(ERROR_CODES.configInvalid, 'http_port = 0 turns the admin API of this node off')
  const host = httpHost === '0.0.0.0' ? '127.0.0.1' : httpHost === '::' ? '::1' : httpHost
  const url = `${admin.tls ? 'https' : 'http'}://${host.includes(':') ? `[${host}]` : host}:${httpPort}`
  const directory = isBrokerOnly(roles) ? `${dataPath}/broker` : dataPath
  const { text: token, problem } = await readCredential(`${directory}/${ADMIN_TOKEN_FILE}`)
  // The operator's shell often lacks the node's environment variables, so secret references are not resolved.
  const configured = hasReference(admin.password) ? '' : admin.password
  const password = configured || (await readCredential(`${directory}/${ADMIN_PASSWORD_FILE}`)).text
  return { url, token, password, problem: problem ?? `The node at ${url} does not use the data in ${dataPath}` }
}

async function readCredential(path: string): Promise<{ readonly text?: string; readonly problem?: string }> {
  try {
    return { text: (await new NodeFileReader().read(path)).toString().trimEnd() }
  } catch (error) {
    if (!isPlatformError(error)) throw error
    return { problem: error.message }
  }
}

async function writeAll(output: NodeJS.WriteStream, chunks: AsyncIterable<string>): Promise<void> {
  // The callback of `write` gets the error too.
  output.on('error', () => {})
  for await (const chunk of chunks) {
    const error = await new Promise<Error | null | undefined>((resolve) => output.write(chunk, resolve))
    if (error) throw new PlatformError(ERROR_CODES.diskFailed, `cannot write to standard output: ${error.message}`)
  }
}

/** Leaves the stream open for the next prompt. */
const chunksOf = (input: NodeJS.ReadStream): AsyncIterator<Buffer> => input.iterator({ destroyOnReturn: false }) as AsyncIterator<Buffer>

/** The terminal delivers a whole line as one chunk. */
async function confirm(input: NodeJS.ReadStream, errors: NodeJS.WriteStream, question: string): Promise<boolean> {
  errors.write(`${question} [y/N] `)
  const chunks = chunksOf(input)
  const line = await chunks.next()
  await chunks.return?.()
  return line.done !== true && /^y(es)?$/i.test(line.value.toString().trim())
}

/** Reads piped passwords, one per line. */
class InputLines {
  readonly #input: NodeJS.ReadStream
  #lines: string[] | undefined

  constructor(input: NodeJS.ReadStream) {
    this.#input = input
  }

  async next(): Promise<string | undefined> {
    if (this.#lines === undefined) {
      const chunks: Buffer[] = []
      for await (const chunk of this.#input) chunks.push(chunk as Buffer)
      this.#lines = Buffer.concat(chunks).toString().split(/\r?\n/)
    }
    return this.#lines.shift() || undefined
  }
}
