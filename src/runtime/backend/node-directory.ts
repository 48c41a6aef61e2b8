// SPDX-License-Identifier: Apache-2.0
// An external directory, such as a NAS mount. Each method holds one thread slot and makes its system calls sequentially.

import { promises as files } from 'node:fs'
import { resolve } from 'node:path'
import type { Semaphore } from '#base/async/semaphore'
import { isPlatformError } from '#base/error'
import type { ExternalDirectory, FileStat } from '#base/port/backends'
import { fileError } from '../file/file-error.ts'
import { NodeFile } from '../file/node-file.ts'
import { fsyncDirectory } from '../file/sync-directory.ts'
import { slicesOf } from './slices.ts'

/** The nodes of a cluster may run as different users of one group; the umask decides. */
const FILE_MODE = 0o660
const DIRECTORY_MODE = 0o770
const SLICE_BYTES = 1024 * 1024
const ABSENT = ['ENOENT', 'ENOTDIR']
/** Returned by file systems that cannot fsync a directory, such as SMB and some FUSE drivers. */
const UNSUPPORTED = ['EINVAL', 'ENOTSUP']

export class NodeDirectory implements ExternalDirectory {
  readonly #root: string
  readonly #threads: Pick<Semaphore, 'run'>

  constructor(root: string, threads: Pick<Semaphore, 'run'>) {
    this.#root = root
    this.#threads = threads
  }

  write(path: string, parts: readonly Buffer[], signal: AbortSignal, progressed?: () => void): Promise<void> {
    return this.#call('write', path, signal, (full) =>
      withFile(full, 'wx', async (file) => {
        let offset = 0
        for (const slice of slicesOf(parts, SLICE_BYTES)) {
          await file.write(offset, [slice])
          offset += slice.length
          progressed?.()
          signal.throwIfAborted()
        }
        await file.sync()
      }),
    )
  }

  read(path: string, ranges: Parameters<ExternalDirectory['read']>[1], signal: AbortSignal, progressed?: () => void): Promise<Buffer[]> {
    return this.#call('read', path, signal, (full) =>
      withFile(full, 'r', async (file) => {
        const buffers: Buffer[] = []
        for (const { offset, length } of ranges) {
          const slices: Buffer[] = []
          for (let from = 0; from < length; from += SLICE_BYTES) {
            signal.throwIfAborted()
            slices.push(await file.read(offset + from, Math.min(SLICE_BYTES, length - from)))
            progressed?.()
          }
          buffers.push(slices.length === 1 ? (slices[0] as Buffer) : Buffer.concat(slices))
        }
        return buffers
      }),
    )
  }

  stat(path: string, signal: AbortSignal): Promise<FileStat | undefined> {
    return this.#call('look up', path, signal, async (full) => {
      const stats = await files.stat(full).catch(ignoring(ABSENT))
      return stats === undefined ? undefined : { bytes: stats.size, modifiedMs: stats.mtimeMs, isDirectory: stats.isDirectory() }
    })
  }

  /** Where a share lists no file types, Node.js would look each one up: `opendir` on the event loop, and `readdir` in all pool threads. */
  entries(path: string, signal: AbortSignal): Promise<readonly string[]> {
    return this.#call('list', path, signal, async (full) => (await files.readdir(full).catch(ignoring(ABSENT))) ?? [])
  }

  async makeDirectory(path: string, signal: AbortSignal): Promise<void> {
    await this.#call('create', path, signal, (full) => files.mkdir(full, DIRECTORY_MODE).catch(ignoring(['EEXIST'])))
  }

  rename(from: string, to: string, signal: AbortSignal): Promise<void> {
    return this.#call('create', to, signal, (full) => files.rename(resolve(this.#root, from), full))
  }

  remove(path: string, signal: AbortSignal): Promise<void> {
    return this.#call('remove', path, signal, (full) => files.unlink(full).catch(ignoring(ABSENT)))
  }

  removeDirectory(path: string, signal: AbortSignal): Promise<boolean> {
    return this.#call('remove', path, signal, (full) =>
      files.rmdir(full).then(
        () => true,
        () => false,
      ),
    )
  }

  syncDirectory(path: string, signal: AbortSignal): Promise<void> {
    return this.#call('sync directory', path, signal, (full) => fsyncDirectory(full).catch(ignoring(UNSUPPORTED)))
  }

  realPath(path: string, signal: AbortSignal): Promise<string> {
    return this.#call('look up', path, signal, (full) => files.realpath(full))
  }

  #call<T>(operation: string, path: string, signal: AbortSignal, work: (full: string) => Promise<T>): Promise<T> {
    const full = resolve(this.#root, path)
    const fail = (cause: Error): Promise<never> => Promise.reject(isPlatformError(cause) ? cause : fileError(operation, full, cause))
    return this.#threads.run(() => work(full).catch(fail), { signal })
  }
}

async function withFile<T>(full: string, flags: 'wx' | 'r', work: (file: NodeFile) => Promise<T>): Promise<T> {
  const file = new NodeFile(full, full, await files.open(full, flags, FILE_MODE))
  try {
    return await work(file)
  } finally {
    await file.close()
  }
}

const ignoring =
  (codes: readonly string[]) =>
  (error: NodeJS.ErrnoException): undefined => {
    if (!codes.includes(error.code ?? '')) throw error
    return undefined
  }
