// SPDX-License-Identifier: Apache-2.0
// A bucket for tables: an S3 server behind a proxy that can interrupt a batch, and DuckDB and PyArrow to read it.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { createServer, request as forward } from 'node:http'
import type { AddressInfo } from 'node:net'
import { dirname, join } from 'node:path'
import type { TestContext } from 'node:test'
import { promisify } from 'node:util'
import { temporaryDirectory } from '../server-process.ts'
import { askS3, createBucket, findOnPath, startSeaweedfs } from './message-servers.ts'

const run = promisify(execFile)

export type Lake = NonNullable<Awaited<ReturnType<typeof openLake>>>

/** Undefined if the test is skipped. */
export async function openLake(context: TestContext) {
  const duckdb = findOnPath(context, 'duckdb', 'duckdb-cli')
  const server = duckdb === undefined ? undefined : await startSeaweedfs(context)
  if (duckdb === undefined || server === undefined) return undefined
  await createBucket(server, 'plant')
  /** The uploads that still reach the server. The last of them gets no answer, and later ones are not forwarded. */
  let [uploadsLeft, isInterrupted] = [Number.POSITIVE_INFINITY, false]
  const proxy = createServer((request, response) => {
    const left = uploadsLeft--
    if (left <= 0) return void request.resume()
    const { method, url: path, headers } = request
    const upload = forward({ host: '127.0.0.1', port: server.port, method, path, headers }, (answer) => {
      if (left > 1) return void answer.pipe(response.writeHead(answer.statusCode ?? 500, answer.headers))
      answer.resume()
      isInterrupted = true
    })
    request.on('error', () => upload.destroy()).pipe(upload.on('error', () => response.destroy()))
  }).listen(0, '127.0.0.1')
  await once(proxy, 'listening')
  context.after(() => proxy.close().closeAllConnections())

  async function keysOf(prefix: string, after = ''): Promise<readonly string[]> {
    const listing = await (
      await askS3(server!, 'GET', `/plant?list-type=2&prefix=${prefix}/&start-after=${encodeURIComponent(after)}`)
    ).text()
    const keys = Array.from(listing.matchAll(/<Key>([^<]*)/g), ([, key]) => key as string)
    return listing.includes('<IsTruncated>true') ? [...keys, ...(await keysOf(prefix, keys.at(-1)))] : keys
  }

  return {
    settingsOf: (prefix: string) => ({
      type: 's3',
      format: 'table',
      url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}/plant/${prefix}`,
      access_key: 'writer',
      secret_key: 'secret',
    }),
    interruptAfter(uploads: number): void {
      uploadsLeft = uploads
    },
    isInterrupted: (): boolean => isInterrupted,
    resume(): void {
      ;[uploadsLeft, isInterrupted] = [Number.POSITIVE_INFINITY, false]
      proxy.closeAllConnections()
    },
    /** Copies the table's files, because DuckDB would download its S3 extension. */
    async read(prefix: string) {
      const cwd = temporaryDirectory(context)
      for (const key of await keysOf(prefix)) {
        const response = await askS3(server, 'GET', `/plant/${key}`)
        assert.equal(response.status, 200, key)
        mkdirSync(dirname(join(cwd, key)), { recursive: true })
        writeFileSync(join(cwd, key), Buffer.from(await response.arrayBuffer()))
      }
      const view = `create view t as from read_parquet('${prefix}/*/*.parquet', hive_partitioning = true, union_by_name = true)`
      return {
        /** The table is called `t`. */
        query: async (sql: string): Promise<Record<string, unknown>[]> =>
          JSON.parse((await run(duckdb, ['-json', '-c', `set TimeZone = 'UTC'; ${view}; ${sql}`], { cwd })).stdout || '[]'),
        /** Runs a program that finds the files in `files`, and prints JSON. PyArrow is installed beside DuckDB. */
        async python(program: string): Promise<unknown> {
          const start = `import glob, json, pyarrow, pyarrow.parquet\nfiles = glob.glob('${prefix}/*/*.parquet')\n`
          return JSON.parse((await run(join(dirname(duckdb), 'python3'), ['-c', start + program], { cwd })).stdout)
        },
      }
    },
  }
}
