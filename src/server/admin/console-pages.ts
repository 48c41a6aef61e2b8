// SPDX-License-Identifier: Apache-2.0
// Serves the console's static files under a content security policy that allows resources from this node only.
import type { Hono } from 'hono'
import type { Ports } from '#base/port/ports'

export interface ConsoleFile {
  /** The URL path, such as '/console/style.css'. */
  readonly path: string
  readonly contentType: string
  readonly bytes: Buffer
  /** A hash of the content. */
  readonly entityTag: string
}

const FILES: readonly (readonly [path: string, name: string])[] = [
  ['/', 'index.html'],
  ['/api/docs', 'api-docs.html'],
  ['/console/console.js', 'console.js'],
  ['/console/api-docs.js', 'api-docs.js'],
  ['/console/mqtt.js', 'mqtt.js'],
  ['/console/style.css', 'style.css'],
  ['/console/icon.svg', 'icon.svg'],
]
const CONTENT_TYPES: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
  svg: 'image/svg+xml',
}

const CONTENT_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  // The browser blocks every conversion of a string into markup or script.
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ')

const HEADERS = {
  // Browsers revalidate on every load, so an upgrade takes effect immediately.
  'cache-control': 'no-cache',
  'content-security-policy': CONTENT_POLICY,
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
} as const

/** Rejects with notFound if the console has not been built. */
export function readConsole({ files, hashing }: Pick<Ports, 'files' | 'hashing'>, directory: string): Promise<readonly ConsoleFile[]> {
  return Promise.all(
    FILES.map(async ([path, name]) => {
      const bytes = await files.read(`${directory}/${name}`)
      const contentType = CONTENT_TYPES[name.split('.').pop() ?? ''] ?? 'application/octet-stream'
      return { path, contentType, bytes, entityTag: `"${hashing.hash('sha256', bytes).toString('base64url')}"` }
    }),
  )
}

export function mountConsole(app: Hono, files: readonly ConsoleFile[]): void {
  for (const { path, contentType, bytes, entityTag } of files) {
    const headers = { ...HEADERS, etag: entityTag }
    app.get(path, ({ req }) => {
      const known = req.header('if-none-match')?.split(',') ?? []
      // A compressing proxy turns our ETag into a weak one.
      if (known.some((tag) => tag.trim().replace(/^W\//, '') === entityTag)) return new Response(null, { status: 304, headers })
      return new Response(new Uint8Array(bytes), { headers: { ...headers, 'content-type': contentType } })
    })
  }
}
