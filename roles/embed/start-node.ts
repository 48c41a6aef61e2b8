// SPDX-License-Identifier: Apache-2.0
// The package's entry point. It runs in the application's process, so it loads nothing of the broker and changes no process state.
import { fork } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ADDRESS_IN_USE } from '#base/address'
import { MEMORY_VARIABLES } from '#base/memory-variables'
import type * as api from './api.d.cts'
import { CallbackServer } from './callback-server.ts'
import { AUTHORIZER_VARIABLE, type CallbackEndpoint, EMBEDDED_OPTION, type Setup, type ToHost } from './messages.ts'

/** This module runs as dist/program/index.cjs; see scripts/set-up/program.mjs. */
const PROGRAM = join(__dirname, '../roles/robustmq.cjs')
/** Another process can take a free port before the node binds it. */
const ATTEMPTS_MAX = 3
/** Longer than the node's own shutdown deadline. */
const KILL_AFTER_MS = 12_000

export const startNode: typeof api.startNode = async (options = {}) => {
  checkOptions(options)
  for (let attempt = 1; ; attempt++) {
    try {
      return await start(options)
    } catch (error) {
      if (attempt === ATTEMPTS_MAX || !String(error).includes(ADDRESS_IN_USE)) throw error
    }
  }
}

/** A misspelled callback must not leave the node open. */
function checkOptions(options: api.NodeOptions): void {
  const isObject = (value: unknown): boolean => Object.prototype.toString.call(value) === '[object Object]'
  if (!isObject(options)) throw new TypeError('startNode: expected an object of options')
  const { config = {}, authenticate, authorize, ...others } = options
  const [unknown] = Object.keys(others)
  if (unknown !== undefined) throw new TypeError(`startNode: unknown option "${unknown}"; expected config, authenticate or authorize`)
  if (!isObject(config)) throw new TypeError('startNode: config must be an object, such as { mqtt: { tcp_port: 1883 } }')
  for (const [name, callback] of Object.entries({ authenticate, authorize }))
    if (callback !== undefined && typeof callback !== 'function') throw new TypeError(`startNode: ${name} must be a function`)
}

async function start(options: api.NodeOptions): Promise<api.EmbeddedNode> {
  const callbacks = new CallbackServer(options)
  const temporaryDirectory = join(tmpdir(), `robustmq-${randomUUID()}`)
  const cleanUp = async (): Promise<void> => {
    await callbacks.close()
    await rm(temporaryDirectory, { recursive: true, force: true, maxRetries: 3 })
  }
  try {
    const setup = { config: options.config ?? {}, temporaryDirectory, authenticator: await callbacks.endpoint('authenticate') }
    return await launch(setup, await callbacks.endpoint('authorize'), cleanUp)
  } catch (error) {
    await cleanUp()
    throw error
  }
}

/** `cleanUp` runs when the process has ended, for whatever reason. */
function launch(setup: Setup, authorizer: CallbackEndpoint | undefined, cleanUp: () => Promise<void>): Promise<api.EmbeddedNode> {
  // Throws for a circular configuration, before there is a process to end.
  const serialized = JSON.stringify(setup)
  const child = fork(PROGRAM, [EMBEDDED_OPTION], {
    // The host's loaders, debugger port and heap size are not meant for the node.
    execArgv: [],
    env: { ...MEMORY_VARIABLES, ...process.env, NODE_OPTIONS: undefined, [AUTHORIZER_VARIABLE]: JSON.stringify(authorizer) },
    // Ctrl-C reaches only the host, which may need the node during its own shutdown.
    detached: true,
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  })
  const problems: string[] = []
  child.on('error', ({ message }) => problems.push(message))
  const ended = new Promise((resolve) => child.once('close', resolve)).then(async () => {
    await cleanUp()
    if (child.exitCode === 0) return
    const cause = child.signalCode ?? `exit code ${child.exitCode}`
    throw new Error(`robustmq: ${problems.join('\n') || `the node ended with ${cause}`}`)
  })
  const stop = (): Promise<void> => {
    if (child.killed) return ended
    child.kill('SIGTERM')
    const timer = setTimeout(() => child.kill('SIGKILL'), KILL_AFTER_MS)
    return ended.finally(() => clearTimeout(timer))
  }
  return new Promise((resolve, reject) => {
    ended.then(() => reject(new Error('robustmq: the node was stopped before it was ready')), reject)
    child.once('spawn', () => child.send(serialized))
    child.on('message', (message: ToHost) => {
      if (message.kind === 'ready') resolve({ ports: message.ports, stop })
      if (message.kind === 'problem') problems.push(message.text)
    })
  })
}
