// SPDX-License-Identifier: Apache-2.0
// The memory that request bodies may hold together.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { RequestBodies } from '#contract/http/request-bodies'

const LARGE = Buffer.alloc(64 * 1024 * 1024)

function upload(bytes: Buffer): Request {
  const body = new ReadableStream({ start: (controller) => controller.enqueue(bytes), pull: (controller) => controller.close() })
  return new Request('http://localhost/', { method: 'POST', body, duplex: 'half' })
}

it('refuses large bodies while the budget is used up, still takes small ones, and recovers after failures', async () => {
  const bodies = new RequestBodies()
  const sizeOf = (bytes: number): Promise<number> =>
    bodies.use(upload(LARGE.subarray(0, bytes)), LARGE.length, async ({ length }) => length)
  const holding = (work: () => Promise<unknown>): Promise<unknown> => bodies.use(upload(LARGE), LARGE.length, work)
  const whileFull = async (): Promise<void> => {
    assert.equal(await sizeOf(1000).catch(() => 0), 1000)
    await sizeOf(100_000)
  }
  await assert.rejects(
    holding(() => holding(whileFull)),
    /limited to 128 MiB/,
  )
  assert.equal(await sizeOf(100_000), 100_000)
})
