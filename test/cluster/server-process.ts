// SPDX-License-Identifier: Apache-2.0
// A real node in a process of its own, with a data directory that outlives it.
import { type ChildProcess, spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

export const EXECUTABLE = fileURLToPath(new URL('../../roles/robustmq.cjs', import.meta.url))

export interface ServerOptions {
  readonly directory: string
  /** 'mqtt.max_qos=1' */
  readonly settings?: readonly string[]
  /** Other options of the command line. */
  readonly options?: readonly string[]
  /** Text of a configuration file, which is put into the directory. */
  readonly config?: string
  readonly environment?: Readonly<Record<string, string>>
  /** Another program than the one built here. */
  readonly executable?: string
  /** The program needs no Node.js to run it. */
  readonly isOneFile?: boolean
  /** Put before the executable, e.g. a wrapper that limits what the process may do. */
  readonly prefix?: readonly string[]
  /** Those of a node that was there before. */
  readonly ports?: { readonly port: number; readonly httpPort: number }
  /** The test that it belongs to: whatever is left of the process when that ends is killed. */
  readonly context?: TestLife
}

/** What is needed of a test's context. */
export interface TestLife {
  after(fn: () => Promise<void> | void): void
}

/** Tests run side by side: none of them may take a port that it has not chosen. */
const NO_FIXED_PORTS = ['mqtt.tls_port=0', 'mqtt.ws_port=0', 'mqtt.wss_port=0']

export class ServerProcess {
  readonly port: number
  readonly httpPort: number
  readonly #child: ChildProcess
  readonly #configFile: string
  readonly #exit: Promise<number | string>
  #stdout = ''
  #stderr = ''

  private constructor(child: ChildProcess, port: number, httpPort: number, configFile = '') {
    this.#child = child
    this.#configFile = configFile
    this.port = port
    this.httpPort = httpPort
    child.stdout?.on('data', (chunk: Buffer) => {
      this.#stdout += chunk.toString()
    })
    child.stderr?.on('data', (chunk: Buffer) => {
      this.#stderr += chunk.toString()
    })
    this.#exit = once(child, 'close').then(([code, signal]) => (code as number | null) ?? (signal as string))
  }

  /** Starts a node on free ports; resolves when it is ready. Rejects with what it wrote when it ends instead. */
  static async start(options: ServerOptions): Promise<ServerProcess> {
    const server = await ServerProcess.spawn(options)
    await server.untilReady()
    return server
  }

  /** Starts the process and does not wait. */
  static async spawn(options: ServerOptions): Promise<ServerProcess> {
    const {
      directory,
      config,
      settings = [],
      options: further = [],
      environment = {},
      prefix = [],
      executable = EXECUTABLE,
      isOneFile = false,
      ports = { port: await freePort(), httpPort: await freePort() },
      context,
    } = options
    const { port, httpPort } = ports
    const all = [`data_path=${directory}`, `mqtt.tcp_port=${port}`, `http_port=${httpPort}`, ...NO_FIXED_PORTS, ...settings]
    const file = join(directory, 'config.toml')
    if (config !== undefined) writeFileSync(file, config)
    const words = [...(config === undefined ? [] : ['--config', file]), ...all.flatMap((setting) => ['--set', setting]), ...further]
    const program = isOneFile ? [executable] : [process.execPath, executable]
    const server = new ServerProcess(launch([...prefix, ...program, ...words], environment), port, httpPort, file)
    context?.after(() => server.kill())
    return server
  }

  /** Runs the executable, or another program of Node.js, with any command line. */
  static async run(
    words: readonly string[],
    executable = EXECUTABLE,
    environment: Readonly<Record<string, string>> = {},
  ): Promise<ServerProcess> {
    return new ServerProcess(launch([process.execPath, executable, ...words], environment), 0, 0)
  }

  get pid(): number {
    return this.#child.pid as number
  }

  get stderr(): string {
    return this.#stderr
  }

  get stdout(): string {
    return this.#stdout
  }

  /** Exit code, or the signal that ended it. */
  get exited(): Promise<number | string> {
    return this.#exit
  }

  /** Resolves when it serves; rejects when it ends instead. */
  untilReady(): Promise<void> {
    // Log lines may say that something is already there.
    return this.untilWritten(' ready: ')
  }

  /** Resolves when the words have appeared in what it writes; rejects when it ends before. */
  async untilWritten(words: string): Promise<void> {
    const ended = this.#exit.then((code) => {
      throw new Error(`the node ended with ${code} before it wrote '${words}':\n${this.#stderr}`)
    })
    const written = new Promise<void>((resolve) => {
      const check = (): void => {
        if (this.#stdout.includes(words) || this.#stderr.includes(words)) resolve()
      }
      this.#child.stdout?.on('data', check)
      this.#child.stderr?.on('data', check)
      check()
    })
    await Promise.race([written, ended])
  }

  /** Has the configuration file read again with another text; resolves when the node has taken it, or refused it. */
  async reload(config: string): Promise<void> {
    const answers = (): number => this.#stderr.split('reloaded').length
    const before = answers()
    writeFileSync(this.#configFile, config)
    const answered = new Promise<void>((resolve) => {
      this.#child.stderr?.on('data', () => {
        if (answers() > before) resolve()
      })
    })
    this.#child.kill('SIGHUP')
    await Promise.race([answered, this.#exit])
  }

  /** Ends the process without a word; resolves when it is gone. */
  async kill(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#exit
  }

  /** Asks it to stop; resolves with its exit code. */
  async stop(signal: 'SIGTERM' | 'SIGINT' = 'SIGTERM'): Promise<number | string> {
    this.#child.kill(signal)
    return this.#exit
  }
}

function launch([command, ...words]: readonly string[], environment: Readonly<Record<string, string>>): ChildProcess {
  return spawn(command as string, words, { env: { ...process.env, ...environment }, stdio: ['ignore', 'pipe', 'pipe'] })
}

/** Below the ports of outgoing connections, one of which would otherwise take the port between this look at it and the start of the server. */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = randomInt(PORT_MIN, PORT_MAX + 1)
    if (chosen.has(port) || !(await isFree(port))) continue
    chosen.add(port)
    return port
  }
}

/** The first of so many ports in a row, none of which anybody else is given. */
export async function freePortsFrom(count: number): Promise<number> {
  for (;;) {
    const first = await freePort()
    const others = Array.from({ length: count - 1 }, (_, at) => first + at + 1)
    const areFree = await Promise.all(others.map(async (port) => !chosen.has(port) && (await isFree(port))))
    if (areFree.includes(false)) continue
    for (const port of others) chosen.add(port)
    return first
  }
}

/** Nobody may listen there yet. */
const chosen = new Set<number>()

/** Linux takes ports of outgoing connections from here on, others from higher up. */
const OUTGOING_PORT_MIN = 32_768
/** `fetch` refuses some ports, of which 10080 is the highest. */
const REFUSED_PORT_MAX = 10_080
/** TEST_PORTS=22000-22999 keeps the tests within that range, on a machine that several people share. */
const [PORT_MIN = REFUSED_PORT_MAX + 1, PORT_MAX = OUTGOING_PORT_MIN - 1] = process.env['TEST_PORTS']?.split('-').map(Number) ?? []

export const isFree = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })

/** A directory for one test, removed after it. */
export function temporaryDirectory(context: TestLife): string {
  const directory = mkdtempSync(join(tmpdir(), 'robustmq-'))
  // A test that failed may leave a server behind that is killed only after this.
  context.after(() => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }))
  return directory
}
