// SPDX-License-Identifier: Apache-2.0
// The pages of the console as the admin port serves them.

import assert from 'node:assert/strict'
import { before, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import { NodeFileReader, NodeHashing } from '#runtime'
import { createAdminApp, createApi, readConsole } from '#server'
import { NO_AUDIT } from './no-audit.ts'

const SILENT: Logger = { log: () => undefined, scope: () => SILENT }
const PORTS = { files: new NodeFileReader(), hashing: new NodeHashing(1) }

let app: ReturnType<typeof createAdminApp>

before(async () => {
  const console = await readConsole(PORTS, fileURLToPath(new URL('../../../console', import.meta.url)))
  const api = createApi([], {
    audit: NO_AUDIT,
    watchCallers: () => () => undefined,
    clock: { realtime: () => 0 } as never,
    logger: SILENT,
    identify: async () => undefined,
    addressOf: () => '',
  })
  app = createAdminApp({ logger: SILENT, unready: () => [], metrics: undefined, api, console })
})

it('serves two pages and all that they load, under a policy that allows nothing else', async () => {
  for (const [path, base] of [
    ['/', 'http://node/'],
    ['/api/docs', 'http://node/api/docs'],
  ] as const) {
    const page = await app.request(path)
    assert.equal(page.headers.get('content-type'), 'text/html; charset=utf-8')
    const policy = page.headers.get('content-security-policy') ?? ''
    for (const rule of ["default-src 'none'", "script-src 'self'", "style-src 'self'", "frame-ancestors 'none'"])
      assert.ok(policy.includes(rule), rule)
    assert.equal(page.headers.get('x-content-type-options'), 'nosniff')
    const html = await page.text()
    assert.doesNotMatch(html, /<script(?![^>]* src=)|<style| style=| on\w+=/, 'nothing inline')
    const loaded = [...html.matchAll(/ (?:src|href)="([^"]+)"/g)].map(([, link = '']) => new URL(link, base))
    assert.equal(loaded.length, 3)
    for (const { origin, pathname } of loaded) {
      assert.equal(origin, 'http://node')
      const part = await app.request(pathname)
      assert.equal(part.status, 200, pathname)
      assert.match(part.headers.get('content-type') ?? '', /^(text\/javascript|text\/css|image\/svg)/)
    }
  }
})

it('does not resend a file that the browser has cached', async () => {
  const first = await app.request('/')
  const tag = first.headers.get('etag') ?? ''
  assert.equal(first.headers.get('cache-control'), 'no-cache')
  for (const known of [tag, `"other", W/${tag}`]) {
    const again = await app.request('/', { headers: { 'if-none-match': known } })
    assert.equal(again.status, 304)
    assert.equal(await again.text(), '')
  }
  assert.equal((await app.request('/', { headers: { 'if-none-match': '"other"' } })).status, 200)
})

it('leaves other paths and methods as they are', async () => {
  assert.equal((await app.request('/console/nope.js')).status, 404)
  assert.equal((await app.request('/', { method: 'POST' })).status, 404)
  assert.equal((await app.request('/api/openapi.json')).headers.get('content-type'), 'application/json')
})

it('says what is missing when the pages were not built', async () => {
  await assert.rejects(readConsole(PORTS, '/nowhere'), (error) => isPlatformError(error, ERROR_CODES.notFound))
})
