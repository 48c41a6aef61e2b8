// SPDX-License-Identifier: Apache-2.0
// Streams a file download with backpressure. A failure closes the connection, so a truncated file never looks complete.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { FileReply } from '#contract/http/route'

/** The estimated size. The exact size is unknown until the file has been sent. */
export const FILE_BYTES_HEADER = 'robustmq-file-bytes'

/** `isPermitted` is checked before each chunk is sent. */
export function fileResponse({ name, bytes, chunks }: FileReply, isPermitted: () => Promise<boolean>): Response {
  const iterator = chunks[Symbol.asyncIterator]()
  const body = new ReadableStream<Uint8Array>(
    {
      pull: async (controller) => {
        const { value, done } = await iterator.next()
        if (done === true) controller.close()
        else if (await isPermitted()) controller.enqueue(value)
        else {
          await iterator.return?.()
          throw new PlatformError(ERROR_CODES.notPermitted, 'the download was aborted: its credentials were revoked or have expired')
        }
      },
      cancel: async () => {
        await iterator.return?.()
      },
    },
    { highWaterMark: 1 },
  )
  const headers = {
    'content-type': 'application/octet-stream',
    'content-disposition': `attachment; filename="${name}"`,
    [FILE_BYTES_HEADER]: String(bytes),
  }
  return new Response(body, { headers })
}
