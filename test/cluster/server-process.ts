// SPDX-License-Identifier: Apache-2.0
// A real node in a process of its own, with a data directory that outlives it.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { until, type WaitOptions } from './eventually.ts'
import { freePort } from './free-ports.ts'
import { rememberLog } from './node-logs.ts'

export { freePort, freePortsFrom } from './free-ports.ts'

export const EXECUTABLE = fileURLToPath(new URL('../../roles/robustmq.cjs', import.meta.url))

export interface ServerOptions {
  readonly directory: string
  /** Configuration overrides, such as 'mqtt.max_qos=1'. */
  readonly settings?: readonly string[]
  /** Other options of the command line. */
  readonly options?: readonly string[]
  /** Text of a configuration file, which is put into the directory. */
  readonly config?: string
  readonly environment?: Readonly<Record<string, string>>
  /** Overrides the built executable. */
  readonly executable?: string
  /** Whether the executable is a single binary that runs without Node.js. */
  readonly isSingleBinary?: boolean
  /** Put before the executable, e.g. a wrapper that limits what the process may do. */
  readonly prefix?: readonly string[]
  /** Reuses the ports of an earlier process. */
  readonly ports?: { readonly port: number; readonly httpPort: number }
  /** Passes no --set: the environment and the file must give the directory and the ports. */
  readonly isPreconfigured?: boolean
  /** The owning test. The process is killed when the test ends. */
  readonly context?: TestScope
}

/** The part of a test context that registers cleanup hooks. */
export interface TestScope {
  after(fn: () => Promise<void> | void): void
}

const endedScopes = new WeakMap<TestScope, boolean>()

/**
 * Throws once the scope's cleanup has begun. After a failure, the test's concurrent branches go on, and a process that they start or a
 * retry that they keep up would make its file hang until the timeout.
 */
export function requireRunning(scope: TestScope): void {
  if (endedScopes.get(scope) === true) throw new Error('the test has ended')
  if (!endedScopes.has(scope)) scope.after(() => void endedScopes.set(scope, true))
  endedScopes.set(scope, false)
}

/** Disables the listeners with default ports, because tests run concurrently. */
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

  /** The token with which `ctl --config` acts as the operator admin. */
  get localToken(): string {
    return readFileSync(join(dirname(this.#configFile), 'admin-token'), 'utf8').trim()
  }

  /** Starts a node on free ports; resolves when it is ready. Rejects with its output if it exits instead. */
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
      isSingleBinary = false,
      ports = { port: await freePort(), httpPort: await freePort() },
      context,
    } = options
    if (context !== undefined) requireRunning(context)
    const { port, httpPort } = ports
    const all = options.isPreconfigured
      ? []
      : [`data_path=${directory}`, `mqtt.tcp_port=${port}`, `http_port=${httpPort}`, ...NO_FIXED_PORTS, ...settings]
    const file = join(directory, 'config.toml')
    if (config !== undefined) writeFileSync(file, config)
    const words = [...(config === undefined ? [] : ['--config', file]), ...all.flatMap((setting) => ['--set', setting]), ...further]
    const program = isSingleBinary ? [executable] : [process.execPath, executable]
    const server = new ServerProcess(launch([...prefix, ...program, ...words], environment), port, httpPort, file)
    rememberLog(`${directory} (pid ${server.pid})`, () => server.stderr)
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

  get isRunning(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null
  }

  /** Sets whether the node keeps the test process from exiting, as it does at first. */
  setReferenced(isReferenced: boolean): void {
    for (const handle of [this.#child, this.#child.stdout as Socket, this.#child.stderr as Socket]) {
      if (isReferenced) handle.ref()
      else handle.unref()
    }
  }

  /** Resolves when the node is ready, and rejects if it exits first. */
  untilReady(wait?: WaitOptions): Promise<void> {
    // A log line with "already" must not be mistaken for the ready line.
    return this.untilWritten(' ready: ', wait)
  }

  /** Resolves when the text appears in the node's output, and rejects if the node exits first. */
  async untilWritten(words: string, wait?: WaitOptions): Promise<void> {
    const ended = this.#exit.then((code) => {
      throw new Error(`the node ended with ${code} before it wrote '${words}':\n${this.#stderr}`)
    })
    const written = new Promise<true>((resolve) => {
      const check = (): void => {
        if (!this.#stdout.includes(words) && !this.#stderr.includes(words)) return
        this.#child.stdout?.off('data', check)
        this.#child.stderr?.off('data', check)
        resolve(true)
      }
      this.#child.stdout?.on('data', check)
      this.#child.stderr?.on('data', check)
      check()
    })
    await until(() => Promise.race([written, ended]), { ...wait, what: `pid ${this.pid} has not written '${words}'` })
  }

  /** Rewrites the configuration file and triggers a reload. Resolves when the node has applied or refused it. */
  async reload(config: string): Promise<void> {
    const answers = (): number => this.#stderr.split('reloaded').length
    const before = answers()
    writeFileSync(this.#configFile, config)
    const answered = new Promise<true>((resolve) => {
      const check = (): void => {
        if (answers() === before) return
        this.#child.stderr?.off('data', check)
        resolve(true)
      }
      this.#child.stderr?.on('data', check)
    })
    this.#child.kill('SIGHUP')
    await until(() => Promise.race([answered, this.#exit]), { what: `pid ${this.pid} has not reloaded its configuration` })
  }

  /** Sends SIGKILL, and resolves when the process has exited. */
  async kill(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#exit
  }

  /** Stops the node gracefully, and resolves with its exit code. */
  async stop(signal: 'SIGTERM' | 'SIGINT' = 'SIGTERM'): Promise<number | string> {
    this.#child.kill(signal)
    return this.#exit
  }
}

function launch([command, ...words]: readonly string[], environment: Readonly<Record<string, string>>): ChildProcess {
  return spawn(command as string, words, { env: { ...process.env, ...environment }, stdio: ['ignore', 'pipe', 'pipe'] })
}

/** A directory for one test, removed after it. */
export function temporaryDirectory(context: TestScope): string {
  const directory = mkdtempSync(join(tmpdir(), 'robustmq-'))
  const remove = (): void => rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
  context.after(() => {
    try {
      remove()
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOTEMPTY') throw error
      // Hooks run in the order in which they were added, so a server that writes there is killed only after this one.
      process.once('exit', remove)
    }
  })
  return directory
}
