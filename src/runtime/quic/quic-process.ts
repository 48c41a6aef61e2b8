// SPDX-License-Identifier: Apache-2.0
// The node's handle on one QUIC process and its Unix socket. Kills the process if it stops responding or exceeds its memory cap.
import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { joinAddress, listenError } from '#base/address'
import { assertNever } from '#base/assert'
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { MEMORY_VARIABLES } from '#base/memory-variables'
import type { Logger } from '#base/port/logger'
import type { QuicOptions } from '#base/port/network'
import { parseResidentBytes } from '../node-memory.ts'
import { spawnProgram } from '../program/own-program.ts'
import { RateLimitedLog } from '../rate-limited-log.ts'
import { AcceptFailures } from '../socket/bound-server.ts'
import { HANDSHAKES_MAX, HIGH_WATER_BYTES } from '../socket/socket.ts'
import { type FromQuic, HEARTBEAT_MS, QUIC_OPTION, type ToQuic } from './messages.ts'

const START_MS_MAX = 60_000
const SILENCE_MS_MAX = 5_000
const LOG_INTERVAL_MS = 60_000
/** Node.js truncates a socket path at 107 bytes, which could move the socket out of its private directory. */
const TMPDIR_BYTES_MAX = 80
/**
 * A hung process cannot notice that the node was killed, and would keep the port. So a shell waits for the end of a pipe from the node,
 * gives the process ($1) a second to close its connections, then kills its group and removes the socket directory ($2).
 */
const REAPER = `trap '' HUP INT TERM; read -r _; sleep 1; kill -s KILL -- "-$1"; rm -rf -- "$2"`

export class QuicProcess {
  /** Resolves once the UDP port is bound, and rejects if the process ends first. */
  readonly ready: Promise<void>
  /** Resolves with the reason. */
  readonly ended: Promise<string>
  readonly #child: ChildProcess
  /** Counted down by the checks instead of by the clock, so that a stall of the node itself is not blamed on the process. */
  #remainingMs = START_MS_MAX
  #killReason: string | undefined

  constructor(options: QuicOptions, secret: Buffer, logger: Logger, onSocket: (socket: Socket) => void) {
    const address = `${joinAddress(options.host, options.port)} (UDP)`
    const socketPath = createSocketPath()
    // Detached, so that Ctrl-C reaches only the node, which then disconnects its clients in order.
    this.#child = spawnProgram(QUIC_OPTION, {
      detached: true,
      env: { ...MEMORY_VARIABLES, ...process.env },
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
      serialization: 'advanced',
    })
    const reaper = this.pid === undefined ? undefined : startReaper(this.pid, dirname(socketPath), logger)
    const acceptFailures = new AcceptFailures(logger)
    const server = createServer({ highWaterMark: HIGH_WATER_BYTES, allowHalfOpen: true }, onSocket)
    server.on('error', (error) => (server.listening ? acceptFailures.report(address, error) : this.#kill(error.message)))
    server.listen({ path: socketPath, backlog: HANDSHAKES_MAX })
    const watchdog = setInterval(() => this.#check(options.memoryBytesMax), HEARTBEAT_MS)
    const cleanUp = (): void => {
      process.off('exit', cleanUp)
      clearInterval(watchdog)
      this.#kill('the node has ended')
      if (reaper?.pid !== undefined) reaper.kill('SIGKILL')
      server.close()
      rmSync(dirname(socketPath), { recursive: true, force: true })
    }
    process.on('exit', cleanUp)
    this.ended = new Promise<string>((resolve) => {
      this.#child.on('exit', (code, signal) => resolve(this.#killReason ?? signal ?? `exit code ${code}`))
      this.#child.on('error', ({ message }) => resolve(message))
    }).finally(cleanUp)
    this.ready = this.#follow(address, logger)
    this.send({ kind: 'start', setup: { ...options, socketPath, secret } })
  }

  get pid(): number | undefined {
    return this.#child.pid
  }

  /** After a failed send, 'exit' follows. */
  send(message: ToQuic): void {
    if (this.#child.connected) this.#child.send(message, () => undefined)
  }

  /** Handles the messages of the process, and returns `ready`. */
  #follow(address: string, logger: Logger): Promise<void> {
    const failureLog = new RateLimitedLog(logger, 'info', 'a QUIC connection failed', LOG_INTERVAL_MS)
    return new Promise((resolve, reject) => {
      void this.ended.then((reason) => reject(listenError(address, new Error(`the QUIC process has ended: ${reason}`))))
      this.#child.on('message', (message: FromQuic) => {
        switch (message.kind) {
          case 'heartbeat':
            this.#remainingMs = SILENCE_MS_MAX
            return resolve()
          case 'startFailed':
            this.#kill(message.message)
            return reject(listenError(address, { name: 'Error', ...message }))
          case 'reloadFailed':
            return logger.log('error', 'the QUIC library refused the certificates: keeping the previous ones', { error: message.error })
          case 'revoked':
            return logger.log('info', 'a client is disconnected: its certificate was revoked', { remote: message.remote })
          case 'connectionFailed':
            return failureLog.log({ remote: message.remote, error: message.error })
          default:
            return assertNever(message)
        }
      })
    })
  }

  #check(memoryBytesMax: number): void {
    this.#remainingMs -= HEARTBEAT_MS
    if (this.#remainingMs < 0) this.#kill('it stopped responding')
    else if (this.#residentBytes() > memoryBytesMax) this.#kill('it exceeded mqtt.quic_memory_max')
  }

  /** Measured from outside, because the library allocates beyond V8's heap limit and may do so in an endless loop. */
  #residentBytes(): number {
    try {
      return parseResidentBytes(readFileSync(`/proc/${this.pid}/status`, 'latin1')) ?? 0
    } catch {
      // The process has just ended, or the node is out of descriptors.
      return 0
    }
  }

  #kill(reason: string): void {
    this.#killReason ??= reason
    if (this.pid !== undefined) this.#child.kill('SIGKILL')
  }
}

function startReaper(pid: number, directory: string, logger: Logger): ChildProcess {
  const words = ['-c', REAPER, 'robustmq-quic-reaper', String(pid), directory]
  return spawn('/bin/sh', words, { detached: true, stdio: ['pipe', 'ignore', 'ignore'] }).on('error', ({ message }) =>
    logger.log('warn', 'cannot run /bin/sh: a hung QUIC process would survive if this node is killed', { error: message }),
  )
}

/** The directory has mode 0700: any process that reaches the socket can claim any address and certificate. */
function createSocketPath(): string {
  try {
    if (Buffer.byteLength(tmpdir()) > TMPDIR_BYTES_MAX) throw new Error(`its path is longer than ${TMPDIR_BYTES_MAX} bytes`)
    return join(mkdtempSync(join(tmpdir(), 'robustmq-quic-')), 'sock')
  } catch (cause) {
    const message = `mqtt.quic_port needs a socket in ${tmpdir()}: ${messageOf(cause)}; set TMPDIR to another directory`
    throw new PlatformError(ERROR_CODES.configInvalid, message, { cause })
  }
}
