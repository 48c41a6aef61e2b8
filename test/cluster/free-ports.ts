// SPDX-License-Identifier: Apache-2.0
// Allocates ports for test servers. Seconds pass between choosing a port and binding it, so concurrent test files must not choose the same
// one. Each process therefore reserves blocks of ports, by listening on a block's first port until it exits.
import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { connect, createServer, type Server } from 'node:net'

const BLOCK_PORTS = 96
/** The start of Linux's ephemeral port range. Other systems start higher. */
const OUTGOING_PORT_MIN = 32_768
/** `fetch` refuses some ports, of which 10080 is the highest. */
const REFUSED_PORT_MAX = 10_080
/** TEST_PORTS=22000-22999 keeps the tests within that range, on a machine that several people share. */
const [PORT_MIN = REFUSED_PORT_MAX + 1, PORT_MAX = OUTGOING_PORT_MIN - 1] = process.env['TEST_PORTS']?.split('-').map(Number) ?? []
const BLOCK_COUNT = Math.floor((PORT_MAX + 1 - PORT_MIN) / BLOCK_PORTS)

/** The unused ports of the newest block. */
let left: number[] = []
let lastChoice: Promise<unknown> = Promise.resolve()

export const freePort = (): Promise<number> => freePortsFrom(1)

/** Reserves consecutive ports and returns the first. */
export function freePortsFrom(count: number): Promise<number> {
  assert.ok(count < BLOCK_PORTS)
  const choice = lastChoice.then(() => choose(count))
  lastChoice = choice
  return choice
}

/** Probes by connecting, because binding even briefly could take the port from a starting server. */
export const isListenedOn = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => {
      socket.destroy()
      resolve(true)
    })
    socket.on('error', () => resolve(false))
  })

async function choose(count: number): Promise<number> {
  for (;;) {
    if (left.length < count) left = await takeBlock()
    const ports = left.splice(0, count)
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return ports[0] as number
  }
}

async function takeBlock(): Promise<number[]> {
  const start = randomInt(BLOCK_COUNT)
  for (let tried = 0; tried < BLOCK_COUNT; tried++) {
    const first = PORT_MIN + ((start + tried) % BLOCK_COUNT) * BLOCK_PORTS
    if ((await listenOn(first))?.unref() !== undefined) return Array.from({ length: BLOCK_PORTS - 1 }, (_, at) => first + 1 + at)
  }
  throw new Error(`all ports from ${PORT_MIN} to ${PORT_MAX} are taken`)
}

async function isFree(port: number): Promise<boolean> {
  const server = await listenOn(port)
  if (server !== undefined) await new Promise((resolve) => server.close(resolve))
  return server !== undefined
}

/** Undefined when the port is taken. */
const listenOn = (port: number): Promise<Server | undefined> =>
  new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy())
    server.once('error', () => resolve(undefined))
    server.listen(port, '127.0.0.1', () => resolve(server))
  })
