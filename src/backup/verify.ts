// SPDX-License-Identifier: Apache-2.0
// Verifies a backup, and the log files inside it. The backup's own checksums cannot show what was corrupt before it was copied.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { SegmentVerifier } from '#raft'
import { type BackupContents, type BackupHead, type BackupRecord, withBackup } from './backup-format.ts'

export class LogFileCheck {
  readonly #paths = new Set<string>()
  /** By path. */
  readonly #flaws = new Map<string, string>()
  #current: { readonly path: string; readonly verifier: SegmentVerifier } | undefined

  take({ kind, bytes }: BackupRecord): void {
    if (kind === 'file') {
      const { path } = JSON.parse(bytes.toString()) as { readonly path: string }
      this.#paths.add(path)
      // A corrupt index is rebuilt.
      this.#current = path.endsWith('.log') ? { path, verifier: new SegmentVerifier() } : undefined
    } else if (kind === 'part' && this.#current !== undefined) {
      const { path, verifier } = this.#current
      verifier.push(bytes)
      if (verifier.flaw !== undefined) this.#flaws.set(path, verifier.flaw)
    }
  }

  /** The corrupt files without an index. A restore has to read those whole, and refuses them. */
  get unrestorable(): readonly string[] {
    return [...this.#flaws.keys()].filter((path) => !this.#paths.has(path.replace(/log$/, 'index')))
  }

  /** Returns the warnings, or throws dataDamaged. A node without a quorum may have unopened logs, whose torn tails are harmless. */
  finish({ nodeId, isAsItIs }: BackupHead): readonly string[] {
    const describe = (path: string): string => `${path} of node ${nodeId}: ${this.#flaws.get(path)}`
    const [fatal] = this.unrestorable
    if (fatal === undefined || isAsItIs) return [...this.#flaws.keys()].map((path) => `${describe(path)}, and its data cannot be restored`)
    const advice = 'back up another node, or repeat the backup to save everything else'
    throw new PlatformError(ERROR_CODES.dataDamaged, `${describe(fatal)}, so this backup cannot be restored: ${advice}`)
  }
}

export const withWarnings = (contents: BackupContents, more: readonly string[]): BackupContents =>
  more.length === 0 ? contents : { ...contents, warnings: [...new Set([...(contents.warnings ?? []), ...more])] }

/** Resolves with the summary. Rejects with dataDamaged. */
export function verifyBackup(chunks: AsyncIterable<Buffer>): Promise<BackupContents> {
  return withBackup(chunks, async ({ head, records }) => {
    const check = new LogFileCheck()
    let contents: BackupContents | undefined
    for await (const record of records) {
      check.take(record)
      if (record.kind === 'contents') contents = JSON.parse(record.bytes.toString()) as BackupContents
    }
    if (contents === undefined) throw new PlatformError(ERROR_CODES.dataDamaged, 'the backup is not complete')
    return withWarnings(contents, check.finish(head))
  })
}
