// SPDX-License-Identifier: Apache-2.0
// Cluster-wide queries and live feeds, including nodes that do not answer.

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { LiveFeed } from '#base/async/live-feed'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { AllNodes } from '#server'
import { HandClock } from '../../hand-clock.ts'
import { NodeHub } from './node-hub.ts'

const greeter = (name: string) => ({
  greet: async (whom: string | undefined, times: number) => `${name} greets ${whom ?? 'nobody'} ${times}`,
  refuse: async (): Promise<void> => {
    throw new PlatformError(ERROR_CODES.quotaExceeded, `${name} has enough`)
  },
})

it('queries all nodes and lists unresponsive or outdated ones, while a node without the component returns nothing', async () => {
  const hub = new NodeHub()
  const clock = new HandClock()
  const [first, second] = [hub.add(1, clock), hub.add(2, clock)]
  hub.add(3, clock)
  hub.addOld(4)
  const part = first.share('clients', greeter('one'))
  second.share('clients', greeter('two'))
  assert.deepEqual(await part.all('greet', [undefined, 2]), {
    answers: [
      { node: 1, value: 'one greets nobody 2' },
      { node: 2, value: 'two greets nobody 2' },
    ],
    missing: [4],
  })
  hub.silent.add(2)
  assert.deepEqual(await part.all('greet', ['you', 1]), { answers: [{ node: 1, value: 'one greets you 1' }], missing: [2, 4] })
  assert.deepEqual(await part.all('greet', ['you', 1], { node: 2 }), { answers: [], missing: [2] })
  await assert.rejects(part.at(2, 'greet', ['you', 1]), (error) => isPlatformError(error, ERROR_CODES.unreachable))
})

it('a frequent query asks a node without the service only every ten seconds', async () => {
  const hub = new NodeHub()
  const clock = new HandClock()
  const part = hub.add(1, clock).share('clients', greeter('one'))
  const second = hub.add(2, clock)
  const answering = async (skipsAbsent: boolean) => (await part.all('greet', ['you', 1], { skipsAbsent })).answers.map(({ node }) => node)
  assert.deepEqual(await answering(true), [1])
  second.share('clients', greeter('two'))
  assert.deepEqual(await answering(true), [1])
  assert.deepEqual(await answering(false), [1, 2])
  clock.pass(10_000)
  assert.deepEqual(await answering(true), [1, 2])
})

it('queries a single node and propagates its error, and an unknown node is a caller error', async () => {
  const hub = new NodeHub()
  const clock = new HandClock()
  const part = hub.add(1, clock).share('clients', greeter('one'))
  hub.add(2, clock).share('clients', greeter('two'))
  assert.deepEqual(await part.all('greet', ['you', 1], { node: 2 }), { answers: [{ node: 2, value: 'two greets you 1' }], missing: [] })
  assert.equal(await part.at(2, 'greet', ['you', 3]), 'two greets you 3')
  await assert.rejects(part.all('greet', ['you', 1], { node: 9 }), /the cluster has no node 9/)
  await assert.rejects(part.all('refuse', [], { node: 2 }), /two has enough/)
})

it('merges events from all nodes, reports an unresponsive node once, and resumes when it returns', async () => {
  const hub = new NodeHub()
  const clock = new HandClock()
  const open = new Map<number, LiveFeed<string, string>>()
  const follows = [1, 2].map((node) =>
    hub.add(node, clock).shareFeed('events', {
      open: async (prefix: string) => {
        const closed = (): void => void open.delete(node)
        const feed = new LiveFeed<string, string>({ sizeMax: 9, show: (text) => prefix + text, showLost: String, closed })
        open.set(node, feed)
        return feed
      },
      lost: String,
      silent: (silent) => `no ${silent}`,
    }),
  )
  const follow = follows[0]
  assert.ok(follow)
  hub.silent.add(2)
  const joined = await follow('> ', undefined)
  const next = async () => (await joined.next()).value as string
  assert.equal(await next(), 'no 2')
  clock.pass(2_000)
  hub.silent.clear()
  open.get(1)?.push('a')
  assert.equal(await next(), '> a')
  clock.pass(2_000)
  while (!open.has(2)) await Promise.resolve()
  open.get(2)?.push('b')
  assert.equal(await next(), '> b')
  await joined.return?.()
  while (open.size > 0) await Promise.resolve()
  assert.equal(clock.timerCount, 0)
})

it('returns the feed once the other nodes are streaming, so no event is missed, but does not wait for a slow node', async () => {
  const hub = new NodeHub()
  const clock = new HandClock()
  const begin = new Map<number, () => void>()
  const follows = [1, 2].map((node) =>
    hub.add(node, clock).shareFeed('events', {
      open: async () => {
        if (node === 2) await new Promise<void>((resolve) => begin.set(node, resolve))
        return new LiveFeed<string, string>({ sizeMax: 9, show: String, showLost: String, closed: () => undefined })
      },
      lost: String,
      silent: String,
    }),
  )
  const wanted = () => {
    const state = { isGiven: false, feed: follows[0]?.(undefined, undefined) }
    void state.feed?.then(() => {
      state.isGiven = true
    })
    return state
  }
  const first = wanted()
  await new Promise((resolve) => setImmediate(resolve))
  assert.equal(first.isGiven, false)
  begin.get(2)?.()
  await (await first.feed)?.return?.()
  const second = wanted()
  await new Promise((resolve) => setImmediate(resolve))
  assert.equal(second.isGiven, false)
  clock.pass(1_000)
  await (await second.feed)?.return?.()
})

it('a reply that is not JSON counts as a missing node, or as a lost value of a feed', async () => {
  const garbage = Buffer.from('{')
  const nodes = new AllNodes(1, new HandClock(), {
    server: { register: () => undefined },
    others: () => [2],
    client: {
      unary: async () => garbage,
      serverStream: (_to, _call, _request, handler) => {
        handler.onMessage(garbage)
        return { pause: () => undefined, resume: () => undefined, cancel: () => undefined }
      },
    },
  })
  assert.deepEqual(await nodes.share('clients', greeter('one')).all('greet', ['you', 1], { node: 2 }), { answers: [], missing: [2] })
  const follow = nodes.shareFeed('events', { open: () => assert.fail(), lost: (count) => `${count} lost`, silent: String })
  assert.equal((await (await follow(undefined, 2)).next()).value, '1 lost')
})
