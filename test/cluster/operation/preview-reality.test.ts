// SPDX-License-Identifier: Apache-2.0
// The runs of sim/preview on real nodes. PREVIEW_SEED=n tries others.
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { describe, it } from 'node:test'
import { stringify } from 'smol-toml'
import type { Endpoint } from '../../sim/port/connection.ts'
import { drawSettings, type Installation } from '../../sim/preview/installation.ts'
import { PreviewRun, uncovered } from '../../sim/preview/preview-run.ts'
import { SimRandom } from '../../sim/world/random.ts'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../admin-call.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

const FIRST_SEED = Number(process.env['PREVIEW_SEED'] ?? 1)
const SEEDS = [0, 1, 2, 3, 4].map((offset) => FIRST_SEED + offset)

const world = {
  get nowMs() {
    return performance.now()
  },
  trace: { recording: false },
  schedule(_kind: string, _incarnation: undefined, delayMs: number, run: () => void) {
    const event: { run: (() => void) | undefined } = { run }
    setTimeout(() => event.run?.(), delayMs).unref()
    return event
  },
} as unknown as Installation['world']

const network: Installation['network'] = {
  connect(port, { opened, refused }) {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true }).on('error', refused)
    socket.on('connect', () => {
      const handler = opened(socket as unknown as Endpoint)
      socket.on('data', (chunk: Buffer) => handler.onData(chunk)).on('close', () => handler.onClose(undefined))
    })
  },
}

function requestOf(server: ServerProcess): Installation['request'] {
  return async <Body>(...[route, { params = {}, query = {}, body }, tenant]: Parameters<Installation['request']>) => {
    const [method = '', template = ''] = route.split(' ')
    const path = template.replace(/\{(\w+)\}/g, (_, name) => encodeURIComponent(Reflect.get(params, name)))
    const reply = await adminCall<Body>(server, method, `${path}?${new URLSearchParams({ ...query, ...(tenant && { tenant }) })}`, body)
    assert.notEqual(reply.status, 500, JSON.stringify(reply.body))
    return reply.status < 300 ? { body: reply.body } : { refusal: JSON.stringify(reply.body), body: undefined as Body }
  }
}

describe('no change loses messages or widens access unless its preview says so', { concurrency: true }, () => {
  for (const seed of SEEDS)
    it(`seed ${seed}`, { timeout: 900_000 }, async (context) => {
      const random = new SimRandom(seed)
      const [kafka, amqp, rocketmq] = [await freePort(), await freePort(), await freePort()]
      const settings = drawSettings(random.stream('settings'))
      const server = await ServerProcess.start({
        context,
        directory: temporaryDirectory(context),
        config: stringify(settings),
        settings: [ADMIN_PASSWORD_SETTING, `kafka.port=${kafka}`, `amqp.port=${amqp}`, `rocketmq.port=${rocketmq}`],
      })
      const { paths } = (await (await fetch(`http://127.0.0.1:${server.httpPort}/api/openapi.json`)).json()) as { paths: object }
      const routes = Object.entries(paths).flatMap(([path, methods]) =>
        Object.keys(methods).map((method) => `${method.toUpperCase()} ${path.replace('/api/v1', '')}`),
      )
      assert.deepEqual(uncovered(routes), [])
      const run = new PreviewRun(
        { world, network, settings, ports: { mqtt: server.port, kafka, amqp }, request: requestOf(server) },
        random.stream('changes'),
      )
      await run.run()
      assert.ok(run.reached.has('backlog.session erp') && run.reached.has('access.AMQP get'), [...run.reached.keys()].join())
    })
})
