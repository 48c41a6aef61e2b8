// SPDX-License-Identifier: Apache-2.0
// The rows about connections and startup. Each measures a fresh process.
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { must } from '#base/assert'
import { Authority } from '../../cluster/certificates.ts'
import { processorUs, residentKiB } from '../../cluster/process-figures.ts'
import { ServerProcess } from '../../cluster/server-process.ts'
import type { Contender, Contenders } from './contenders.ts'
import { gather, idleTally, Peer } from './peer.ts'
import type { Figures, Readings, Row } from './row.ts'

/** `first` clients connect before the measurement, so that one-time costs are not attributed to connections. */
interface ClientLoad {
  readonly first: number
  readonly count: number
  readonly isTls: boolean
}

function idleRow(name: string, load: ClientLoad): Row {
  const measure = async (contenders: Contenders): Promise<Readings> => {
    const authority = load.isTls ? new Authority(contenders.newDirectory()) : undefined
    const options = authority === undefined ? {} : { tls: authority.issue('broker') }
    const readings: Readings = new Map()
    for (const broker of ['RobustMQ', 'other build', 'Mosquitto', 'bare Node.js'] as const) {
      const contender = await contenders.start(broker, options)
      if (contender !== undefined) readings.set(broker, await holdIdle(contender, load, authority && readFileSync(authority.cert)))
    }
    return readings
  }
  return { name, measure }
}

/** Stops the contender. */
async function holdIdle({ port, pids, stop }: Contender, { first, count }: ClientLoad, ca: Buffer | undefined): Promise<Figures> {
  const broker = { pid: must(pids[0], 'a broker has a process') }
  const tally = idleTally()
  const connect = (index: number): Promise<Peer> => Peer.connect(ca === undefined ? { port } : { port, ca }, `idle-${index}`, 4, tally)
  const early = await gather(first, connect)
  const before = { kib: residentKiB(broker).now, us: processorUs(broker) }
  const peers = await gather(count, (index) => connect(first + index))
  const figures = {
    'resident KiB each': (residentKiB(broker).now - before.kib) / count,
    'connections per CPU second': (count / (processorUs(broker) - before.us)) * 1e6,
  }
  for (const peer of [...early, ...peers]) peer.close()
  await stop()
  return figures
}

const burst: Row = {
  name: 'others during a burst to 5,000 subscribers',
  measure: async (contenders) => {
    const node = must(await contenders.start('RobustMQ'), 'RobustMQ is there')
    const run = await ServerProcess.run(['--port', String(node.port)], fileURLToPath(new URL('../overload/bystanders.js', import.meta.url)))
    if ((await run.exited) !== 0) throw new Error(run.stderr)
    await node.stop()
    const p99Of = (what: string): number => Number(new RegExp(`^${what} \\S+ / (\\S+)`, 'm').exec(run.stdout)?.[1])
    const [, received, owed] = /^crowd (\d+) of (\d+)/m.exec(run.stdout) ?? []
    const figures = {
      'PING p99 ms': p99Of('ping'),
      'publish p99 ms': p99Of('publish'),
      'CONNECT p99 ms': p99Of('connect'),
      missing: Number(owed) - Number(received),
    }
    return new Map([['RobustMQ', figures]])
  },
}

const start: Row = {
  name: 'start with a warm disk',
  measure: async (contenders) => {
    const directory = contenders.newDirectory()
    await (await contenders.start('RobustMQ', { directory }))?.stop()
    const beganMs = performance.now()
    const node = await contenders.start('RobustMQ', { directory })
    const figures = { 'ms until ready': performance.now() - beganMs }
    await node?.stop()
    return new Map([['RobustMQ', figures]])
  },
}

export const CONNECTION_ROWS: readonly Row[] = [
  start,
  idleRow('idle connections, 15,000 plain', { first: 0, count: 15_000, isTls: false }),
  idleRow('idle connections, 2,000 more with TLS', { first: 1500, count: 2000, isTls: true }),
  burst,
]
