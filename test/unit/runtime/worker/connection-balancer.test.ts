// SPDX-License-Identifier: Apache-2.0
// Which worker gets a connection.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ConnectionBalancer } from '../../../../src/runtime/worker/connection-balancer.ts'

class Client {
  closes = 0
  isLocal = true

  onTransferred(): void {
    this.isLocal = false
  }

  onClose(): void {
    this.closes++
  }
}

/** Remembers what it was given. */
class Hand {
  readonly clients = new Map<number, Client>()

  take(id: number, client: Client): void {
    this.clients.set(id, client)
  }

  get ids(): readonly number[] {
    return [...this.clients.keys()]
  }
}

function stage() {
  const dealer = new ConnectionBalancer<Client>()
  const clients = Array.from({ length: 6 }, () => new Client())
  const [first, second] = [new Hand(), new Hand()]
  return { dealer, clients, first, second }
}

describe('dealing connections out to workers', () => {
  it('each goes to the worker that has the fewest', () => {
    const { dealer, clients, first, second } = stage()
    dealer.add(first)
    dealer.add(second)
    dealer.open()
    for (const client of clients.slice(0, 4)) dealer.assign(client)
    assert.deepEqual(dealer.counts, [2, 2])
    dealer.left(second, second.ids)
    assert.deepEqual(dealer.counts, [2, 0])
    for (const client of clients.slice(4)) dealer.assign(client)
    assert.deepEqual(dealer.counts, [2, 2])
    assert.deepEqual(
      clients.map(({ closes }) => closes),
      [0, 1, 0, 1, 0, 0],
    )
  })

  it('what comes before all workers are there waits, so that the first does not get it all', () => {
    const { dealer, clients, first, second } = stage()
    dealer.add(first)
    for (const client of clients) dealer.assign(client)
    assert.deepEqual(dealer.counts, [0])
    dealer.add(second)
    dealer.open()
    assert.deepEqual(dealer.counts, [3, 3])
  })

  it('the connections of a worker end with it, once; the next worker gets new ones, and those that had not reached the first', () => {
    const { dealer, clients, first, second } = stage()
    const [lost, unsent, waiting] = clients as [Client, Client, Client]
    dealer.open()
    dealer.add(first)
    dealer.assign(lost)
    dealer.taken(first, first.ids)
    dealer.assign(unsent)
    dealer.remove(first)
    dealer.left(first, first.ids)
    assert.equal(lost.closes, 1)
    dealer.assign(waiting)
    dealer.add(second)
    assert.deepEqual([...second.clients.values()], [unsent, waiting])
    assert.deepEqual([unsent.closes, waiting.closes], [0, 0])
  })

  it('once it is closed, what waits is given back, and nothing more is dealt', () => {
    const { dealer, clients, first } = stage()
    dealer.open()
    const [waiting, late] = clients as [Client, Client]
    dealer.assign(waiting)
    assert.deepEqual(dealer.close(), [waiting])
    dealer.add(first)
    dealer.assign(late)
    assert.deepEqual(dealer.counts, [0])
  })
})
