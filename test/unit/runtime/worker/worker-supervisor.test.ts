// SPDX-License-Identifier: Apache-2.0
// Worker lifecycle: started together, restarted with backoff, and stopped with their node.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { ConnectionBalancer } from '../../../../src/runtime/worker/connection-balancer.ts'
import type { FromWorker, ToWorker } from '../../../../src/runtime/worker/messages.ts'
import type { WorkerHandler } from '../../../../src/runtime/worker/worker-process.ts'
import { restartDelayMs, type Worker, WorkerSupervisor } from '../../../../src/runtime/worker/worker-supervisor.ts'
import { HandClock } from '../../hand-clock.ts'

const LOGGER = { log: () => undefined, scope: () => LOGGER }
const client = { listener: '', isLocal: false, onTransferred: () => undefined, onClose: () => undefined }

/** A fake worker process that the test controls. */
class FakeWorker implements Worker<typeof client> {
  readonly reported: ToWorker['kind'][] = []
  readonly #follower: WorkerHandler
  taken = 0

  constructor(follower: WorkerHandler) {
    this.#follower = follower
  }

  say(message: FromWorker): void {
    this.#follower.onMessage(message)
  }

  end(how = 'SIGKILL'): void {
    this.#follower.onExit(how)
  }

  send({ kind }: ToWorker): void {
    this.reported.push(kind)
  }

  take(): void {
    this.taken++
  }

  kill(): void {
    this.end()
  }
}

function setUp(count = 2) {
  const clock = new HandClock()
  const begun: FakeWorker[] = []
  const events: string[] = []
  const balancer = new ConnectionBalancer<typeof client>()
  const supervisor = new WorkerSupervisor<typeof client, FakeWorker>({ clock, logger: LOGGER }, balancer, {
    count,
    isAlone: true,
    spawn: (follower) => {
      const worker = new FakeWorker(follower)
      begun.push(worker)
      return worker
    },
    configure: async (number) => void events.push(`configured ${number}`),
    deregister: async (node) => void events.push(`buried ${node}`),
    close: async () => void events.push('closed'),
    onMessage: () => undefined,
  })
  return { clock, begun, events, balancer, supervisor }
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

describe('the workers of a node', () => {
  it('connections are distributed once every worker is ready', async () => {
    const { begun, balancer, supervisor } = setUp()
    const starting = supervisor.start()
    const [first, second] = begun as [FakeWorker, FakeWorker]
    balancer.assign(client)
    first.say({ kind: 'ready' })
    await turn()
    assert.equal(first.taken, 0)
    second.say({ kind: 'ready' })
    await starting
    balancer.assign(client)
    assert.deepEqual([first.taken, second.taken], [1, 1])
    assert.equal(supervisor.unready(), undefined)
    assert.deepEqual(supervisor.warnings(), [])
  })

  it('a worker that exits is cleaned up and replaced', async () => {
    const { clock, begun, events, supervisor } = setUp()
    const starting = supervisor.start()
    const [first, second] = begun as [FakeWorker, FakeWorker]
    first.say({ kind: 'entered', node: 65_537 })
    first.say({ kind: 'ready' })
    second.say({ kind: 'ready' })
    await starting
    first.end()
    assert.deepEqual(events, ['configured 1', 'configured 2', 'buried 65537'])
    assert.equal(supervisor.warnings().length, 1)
    clock.pass(0)
    assert.equal(begun.length, 3)
    begun[2]?.say({ kind: 'ready' })
    assert.deepEqual(
      [...supervisor.serving],
      [
        [1, begun[2]],
        [2, second],
      ],
    )
  })

  it('a crash-looping worker is restarted with capped backoff', () => {
    assert.deepEqual([0, 1, 2, 3, 4, 8, 1000].map(restartDelayMs), [0, 0, 500, 1000, 2000, 30_000, 30_000])
  })

  it('startup fails if no worker starts, and continues if one does', async () => {
    const { begun, supervisor } = setUp()
    const failing = supervisor.start()
    for (const worker of begun) worker.end('exit code 2')
    await assert.rejects(failing, (error) => isPlatformError(error, ERROR_CODES.notReady))
    const { begun: others, supervisor: lucky } = setUp()
    const starting = lucky.start()
    others[0]?.end('exit code 2')
    others[1]?.say({ kind: 'ready' })
    await starting
  })

  it('stopping waits for all workers, and kills those that hang', async () => {
    const { clock, begun, events, supervisor } = setUp()
    const starting = supervisor.start()
    for (const worker of begun) worker.say({ kind: 'ready' })
    await starting
    const stopping = supervisor.stop()
    await turn()
    assert.deepEqual(
      begun.map(({ reported }) => reported),
      [['stop'], ['stop']],
    )
    assert.equal(events.at(-1), 'closed')
    begun[0]?.end('exit code 0')
    clock.pass(8_000)
    await stopping
    assert.equal(begun.length, 2)
  })

  it('stopping aborts a pending start', async () => {
    const { begun, supervisor } = setUp()
    const starting = supervisor.start()
    supervisor.interrupt()
    await assert.rejects(starting, (error) => isPlatformError(error, ERROR_CODES.stopping))
    const stopping = supervisor.stop()
    await turn()
    for (const worker of begun) worker.end('exit code 0')
    await stopping
  })
})
