// SPDX-License-Identifier: Apache-2.0
// Which worker gets a connection.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ConnectionBalancer } from '../../../../src/runtime/worker/connection-balancer.ts'

class Client {
  listener = 'mqtt'
  closes = 0
  isLocal = true

  onTransferred(): void {
    this.isLocal = false
  }

  onClose(): void {
    this.closes++
  }
}

/** A fake worker that records the connections it receives. */
class FakeWorker {
  readonly clients = new Map<number, Client>()

  take(id: number, client: Client): void {
    this.clients.set(id, client)
  }

  get ids(): readonly number[] {
    return [...this.clients.keys()]
  }
}

function setUp() {
  const balancer = new ConnectionBalancer<Client>()
  const clients = Array.from({ length: 6 }, () => new Client())
  const [first, second] = [new FakeWorker(), new FakeWorker()]
  return { balancer, clients, first, second }
}

describe('distributing connections to workers', () => {
  it('each connection goes to the worker with the fewest', () => {
    const { balancer, clients, first, second } = setUp()
    balancer.add(first)
    balancer.add(second)
    balancer.open()
    for (const client of clients.slice(0, 4)) balancer.assign(client)
    assert.deepEqual(balancer.counts, [2, 2])
    balancer.left(second, second.ids)
    assert.deepEqual(balancer.counts, [2, 0])
    for (const client of clients.slice(4)) balancer.assign(client)
    assert.deepEqual(balancer.counts, [2, 2])
    assert.deepEqual(
      clients.map(({ closes }) => closes),
      [0, 1, 0, 1, 0, 0],
    )
  })

  it('the connections of each listener are spread evenly', () => {
    const { balancer, clients, first, second } = setUp()
    balancer.add(first)
    balancer.add(second)
    balancer.open()
    for (const [at, client] of clients.slice(0, 4).entries())
      balancer.assign(Object.assign(client, { listener: at % 2 === 0 ? 'mqtt' : 'amqp' }))
    const listenersOf = (worker: FakeWorker) => [...worker.clients.values()].map(({ listener }) => listener).sort()
    assert.deepEqual([first, second].map(listenersOf), [
      ['amqp', 'mqtt'],
      ['amqp', 'mqtt'],
    ])
  })

  it('connections wait until all workers are ready, so that the first does not get them all', () => {
    const { balancer, clients, first, second } = setUp()
    balancer.add(first)
    for (const client of clients) balancer.assign(client)
    assert.deepEqual(balancer.counts, [0])
    balancer.add(second)
    balancer.open()
    assert.deepEqual(balancer.counts, [3, 3])
  })

  it("a dead worker's connections close once, and its replacement gets new and undelivered ones", () => {
    const { balancer, clients, first, second } = setUp()
    const [lost, unsent, waiting] = clients as [Client, Client, Client]
    balancer.open()
    balancer.add(first)
    balancer.assign(lost)
    balancer.taken(first, first.ids)
    balancer.assign(unsent)
    balancer.remove(first)
    balancer.left(first, first.ids)
    assert.equal(lost.closes, 1)
    balancer.assign(waiting)
    balancer.add(second)
    assert.deepEqual([...second.clients.values()], [unsent, waiting])
    assert.deepEqual([unsent.closes, waiting.closes], [0, 0])
  })

  it('closing returns the queued connections, and stops distribution', () => {
    const { balancer, clients, first } = setUp()
    balancer.open()
    const [waiting, late] = clients as [Client, Client]
    balancer.assign(waiting)
    assert.deepEqual(balancer.close(), [waiting])
    balancer.add(first)
    balancer.assign(late)
    assert.deepEqual(balancer.counts, [0])
  })
})
