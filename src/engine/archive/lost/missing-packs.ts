// SPDX-License-Identifier: Apache-2.0
// Unlists packs whose objects are gone. A restored cluster reads the packs of the original, which goes on deleting them.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import type { PackStore } from '#contract/client/pack-store'
import type { Pack } from '../../log/archived/pack.ts'
import { PackList } from '../../log/archived/pack-list.ts'
import type { Series } from '../../log/archived/series.ts'
import type { Stripe } from '../../log/stripe.ts'
import type { CorruptPack } from '../archive-access.ts'
import type { ArchiveContext } from '../archive-context.ts'
import { findRewrite } from '../erase/find-rewrite.ts'
import { parsePackName } from '../pack-name.ts'

const PACKS_PER_ENTRY = 32

const ownerOf = ({ name }: Pack): string | undefined => parsePackName(name)?.owner

/** If another cluster wrote the pack that a reader has missed, unlists it with its missing neighbours. Rejects with notReady. */
export async function unlistInherited(context: ArchiveContext, { log, series, pack }: CorruptPack): Promise<void> {
  const { access, logs, logger } = context
  const [stripe, owner] = [logs.get(log), ownerOf(pack)]
  if (stripe === undefined || owner === (await context.owner())) return
  // A wrong bucket or an unmounted directory must not pass for expiry.
  const others = await access.use(series.archive, 'reading', ({ store }) => store.list(`${owner}/`))
  if (others.length === 0) throw new PlatformError(ERROR_CODES.notReady, `archive '${series.archive}' has no object of cluster ${owner}`)
  for (const from of [series.progress.start, pack.from]) {
    const messages = await unlistMissingRun(context, stripe, series, from, (other) => ownerOf(other) === owner)
    if (messages > 0)
      logger.log('warn', 'skipping packs that the original cluster has deleted', { archive: series.archive, owner, log, from, messages })
  }
}

/** Unlists the packs after `from`, up to the first that exists or is no candidate. Resolves with the number of their records. */
export async function unlistMissingRun(
  { kv, access }: ArchiveContext,
  stripe: Stripe,
  series: Series,
  from: Position,
  isCandidate: (pack: Pack) => boolean,
): Promise<number> {
  const list = new PackList(kv, stripe.machine)
  for (let lost = 0; ; ) {
    const { revision } = series.progress
    await list.upToDate()
    const [oldest] = await list.after(series.id, 0, 1)
    const packs: Pick<Pack, 'to' | 'bytes' | 'records'>[] = []
    for (const pack of await list.after(series.id, from, PACKS_PER_ENTRY)) {
      if (!isCandidate(pack) || (await access.use(series.archive, 'reading', ({ store }) => exists(store, pack)))) break
      packs.push({ to: pack.to, bytes: pack.bytes, records: pack.records })
    }
    const last = packs.at(-1)
    if (last === undefined) return lost
    const start = packs[0]?.to === oldest?.to ? last.to : 0
    if (!(await stripe.changeArchive({ kind: 'drop', series: series.id, revision, start, packs }))) return lost
    for (const { records } of packs) lost += records
  }
}

/** A corrupt object exists. */
async function exists(store: PackStore, pack: Pack): Promise<boolean> {
  try {
    await store.read(pack.name, [{ offset: 0, length: 1 }])
    return true
  } catch (error) {
    if (isPlatformError(error, ERROR_CODES.notFound)) return (await findRewrite(store, pack)) !== undefined
    if (isPlatformError(error, ERROR_CODES.dataDamaged)) return true
    throw error
  }
}
