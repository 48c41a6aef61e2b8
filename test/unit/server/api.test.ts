// SPDX-License-Identifier: Apache-2.0
// The admin API: authorization, error responses and route documentation.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Context } from 'hono'
import { z } from 'zod'
import { LiveFeed } from '#base/async/live-feed'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import { toPathSegment } from '#base/text/path-segment'
import { type Caller, eventRoute, fileRoute, JSON_VALUE, PAGE_QUERY, pageOf, ROLES, route } from '#contract/http/route'
import { NodeClock } from '#runtime'
import { createApi } from '#server'
import { HandClock } from '../hand-clock.ts'
import { NO_AUDIT } from './no-audit.ts'

const CALLERS: ReadonlyMap<string, Caller> = new Map(
  ROLES.map((role) => [`Bearer ${role}`, { name: role, role, address: '192.0.2.1', login: 'password' }]),
)
const THING = z.object({ name: z.string() }).meta({ id: 'Thing' })

const ROUTES = [
  route({ method: 'get', path: '/free', tag: 'T', summary: 'Free', role: 'anyone', reply: THING }, async () => ({ name: 'free' })),
  ...ROLES.map((role) =>
    route({ method: 'post', path: `/for-${role}`, tag: 'T', summary: role, role, risk: 'none' }, async () => undefined),
  ),
  route(
    { method: 'get', path: '/things', tag: 'T', summary: 'List', role: 'viewer', query: z.object(PAGE_QUERY), reply: pageOf(THING) },
    async ({ query }) => ({ data: [{ name: `${query.limit} after ${query.after}` }], meta: {} }),
  ),
  route(
    {
      method: 'put',
      path: '/things/{name}',
      tag: 'T',
      summary: 'Change',
      risk: 'none',
      role: 'viewer',
      params: z.object({ name: z.string() }),
      body: z.strictObject({ size: z.number(), note: JSON_VALUE.optional() }),
      bodyBytesMax: 100,
      reply: THING,
    },
    async ({ params }) => {
      if (params.name === 'bug') throw new TypeError('/secret/path')
      if (params.name === 'none') throw new PlatformError(ERROR_CODES.notFound, 'no such thing')
      return params
    },
  ),
]

const SPY = { method: 'get', path: '/spy', tag: 'T', summary: 'Spy', role: 'operator', query: z.object({ on: z.string() }) } as const
const NOTHING_SEEN = { [Symbol.asyncIterator]: () => ({ next: async () => ({ done: true, value: undefined }) as const }) }

const SILENT: Logger = { log: () => undefined, scope: () => SILENT }

function setUp() {
  const lines: string[] = []
  const logger: Logger = { log: (_level, message, fields) => void lines.push(`${message} ${JSON.stringify(fields)}`), scope: () => logger }
  const api = createApi([...ROUTES, eventRoute({ ...SPY, reply: THING }, async () => NOTHING_SEEN)], {
    audit: NO_AUDIT,
    clock: new NodeClock(),
    watchCallers: () => () => undefined,
    logger,
    identify: async (authorization) => CALLERS.get(authorization),
    addressOf: (_context: Context) => '192.0.2.1',
  })
  const call = async (method: string, path: string, as?: string, body?: string) => {
    const response = await api.request(path, {
      method,
      ...(body !== undefined && { body }),
      ...(as && { headers: { authorization: `Bearer ${as}` } }),
    })
    const text = await response.text()
    return {
      status: response.status,
      headers: response.headers,
      reply: /json/.test(response.headers.get('content-type') ?? '') ? JSON.parse(text) : undefined,
    }
  }
  return { call, lines }
}

describe('the admin API', () => {
  it('aborts a download and releases its source when the caller is deleted', async () => {
    const callers = new Map(CALLERS)
    let isReleased = false
    async function* chunks() {
      try {
        yield Buffer.from('before')
        callers.clear()
        yield Buffer.from('after')
      } finally {
        isReleased = true
      }
    }
    const download = fileRoute({ ...SPY, worksWhileStarting: true }, async () => ({ name: 'file', bytes: 11, chunks: chunks() }))
    const api = createApi([download], {
      audit: NO_AUDIT,
      clock: new HandClock(),
      watchCallers: () => () => undefined,
      logger: SILENT,
      identify: async (authorization, _address, use) => (use?.worksWhileStarting ? callers.get(authorization) : undefined),
      addressOf: () => '192.0.2.1',
    })

    const reader = (await api.request('/api/v1/spy?on=a', { headers: { authorization: 'Bearer admin' } })).body?.getReader()

    assert.ok(reader)
    assert.equal(String((await reader.read()).value), 'before')
    await assert.rejects(reader.read(), /revoked/)
    assert.ok(isReleased)
  })

  it('ends a stream at the next heartbeat when permission is lost without notice', async () => {
    const clock = new HandClock()
    const callers = new Map(CALLERS)
    const feed = new LiveFeed({ sizeMax: 1, show: (name: string) => ({ name }), showLost: () => ({ name: '' }), closed: () => undefined })
    feed.push('first')
    const words = { method: 'get', path: '/words', tag: 'T', summary: 'Words', role: 'operator', reply: THING } as const
    const api = createApi([eventRoute(words, async () => feed)], {
      audit: NO_AUDIT,
      clock,
      logger: SILENT,
      watchCallers: () => () => undefined,
      identify: async (authorization) => callers.get(authorization),
      addressOf: () => '192.0.2.1',
    })
    const response = await api.request('/api/v1/words', { headers: { authorization: 'Bearer operator' } })
    const text = response.text()
    for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve))
    clock.pass(15_000)
    await new Promise((resolve) => setImmediate(resolve))
    callers.set('Bearer operator', { name: 'operator', role: 'viewer', address: '192.0.2.1', login: 'password' })
    clock.pass(15_000)
    assert.equal(await text, ': \n\ndata: {"name":"first"}\n\n: \n\n')
    assert.equal(clock.timerCount, 0)
  })

  it("enforces each role's permissions", async () => {
    const { call } = setUp()
    assert.equal((await call('GET', '/api/v1/free')).status, 200)
    for (const [at, needed] of ROLES.entries()) {
      const path = `/api/v1/for-${needed}`
      assert.equal((await call('POST', path)).status, 401)
      assert.equal((await call('POST', path, 'nobody')).status, 401)
      for (const [rank, role] of ROLES.entries())
        assert.equal((await call('POST', path, role)).status, rank >= at ? 204 : 403, `${role} ${path}`)
    }
  })

  it('names every field that is wrong, a misspelled one among them', async () => {
    const { call } = setUp()
    const list = await call('GET', '/api/v1/things?limit=0&afer=x', 'viewer')
    assert.equal(list.status, 400)
    assert.equal(list.headers.get('content-type'), 'application/problem+json')
    assert.deepEqual(list.reply.errors.map((error: { field: string }) => error.field).sort(), ['query', 'query.limit'])
    const change = await call('PUT', '/api/v1/things/a', 'viewer', '{"size":"1","colour":"red"}')
    assert.deepEqual(change.reply.errors.map((error: { field: string }) => error.field).sort(), ['body', 'body.size'])
    assert.match((await call('PUT', '/api/v1/things/a', 'viewer', '{size:1}')).reply.errors[0].message, /expected JSON/)
    assert.equal((await call('PUT', '/api/v1/things/a', 'viewer')).status, 400)
  })

  it('preserves path segments as sent', async () => {
    const { call } = setUp()
    const name = 'a/b c?ü%'
    assert.deepEqual((await call('PUT', `/api/v1/things/${encodeURIComponent(name)}`, 'viewer', '{"size":1}')).reply, { name })
  })

  it('accepts names that browsers would normalize out of a path', async () => {
    const { call } = setUp()
    for (const name of ['.', '..', '~.', '~~..', '~', '...', '~...', '~.a']) {
      const path = `/api/v1/things/${toPathSegment(name)}`
      assert.equal(new URL(path, 'http://node').pathname, path)
      assert.deepEqual((await call('PUT', path, 'viewer', '{"size":1}')).reply, { name })
    }
  })

  it('returns catalogued errors, and hides the details of internal ones', async () => {
    const { call, lines } = setUp()
    const missing = await call('PUT', '/api/v1/things/none', 'viewer', '{"size":1}')
    assert.deepEqual([missing.status, missing.reply.code, missing.reply.detail], [404, 'not-found', 'no such thing'])
    const bug = await call('PUT', '/api/v1/things/bug', 'viewer', '{"size":1}')
    assert.equal(bug.status, 500)
    assert.doesNotMatch(JSON.stringify(bug.reply), /secret/)
    assert.ok(lines.some((line) => line.includes('/secret/path')))
  })

  it('refuses large bodies, other methods and unknown paths', async () => {
    const { call } = setUp()
    assert.equal((await call('PUT', '/api/v1/things/a', 'viewer', `{"size":${'1'.repeat(100)}}`)).status, 413)
    const other = await call('DELETE', '/api/v1/things/a', 'admin')
    assert.deepEqual([other.status, other.headers.get('allow')], [405, 'PUT'])
    assert.equal((await call('GET', '/api/v1/no-such', 'admin')).status, 404)
  })

  it('logs each change with its caller', async () => {
    const { call, lines } = setUp()
    await call('GET', '/api/v1/things', 'viewer')
    assert.deepEqual(lines, [])
    await call('POST', '/api/v1/for-operator', 'operator')
    await call('POST', '/api/v1/for-operator', 'viewer')
    assert.equal(lines.length, 2)
    assert.match(String(lines.at(0)), /^request .*"operator":"operator".*"outcome":"done"/)
    assert.match(String(lines.at(1)), /^refused .*"operator":"viewer"/)
    await call('GET', '/api/v1/spy?on=a%0Ab', 'operator')
    assert.match(String(lines.at(2)), /^request .*"path":"\/api\/v1\/spy","query":"on=a%0Ab","outcome":"done"/)
  })

  it('is described by OpenAPI 3.1, with every route and its failures', async () => {
    const { reply } = await setUp().call('GET', '/api/openapi.json')
    assert.equal(reply.openapi, '3.1.0')
    assert.equal(Object.keys(reply.paths).length, 7)
    assert.deepEqual(Object.keys(reply.paths['/api/v1/things/{name}'].put.responses), ['200', '400', '401', '403', '413'])
    assert.equal(reply.components.schemas.Thing.type, 'object')
  })
})
