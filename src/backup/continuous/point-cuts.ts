// SPDX-License-Identifier: Apache-2.0
// Chooses the entry of each group that a recovery point ends with. The groups are read in the order of a collected backup, and between
// transactions, so the same repairs make the result consistent. No view is opened and nothing is persisted.
import { sleep } from '#base/async/sleep'
import { isSameList } from '#base/collection/same-list'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { SplitExclusion } from '#contract/client/cluster/split-exclusion'
import type { TransactionBarrier } from '#contract/client/transaction-barrier'
import type { GroupId } from '#raft'
import { captureOnce } from '../between-transactions.ts'
import type { BackupGroups } from '../group/group-collector.ts'
import type { GroupPosition } from './manifest.ts'
import type { Positions, ReplicaQueries, Survey } from './replica-queries.ts'

export interface GroupSurvey extends Survey {
  readonly meta: readonly GroupId[]
  readonly logs: readonly GroupId[]
}

export interface CutDeps {
  readonly groups: BackupGroups
  readonly replicas: ReplicaQueries
  readonly isStandalone: boolean
  /** Undefined where nothing could pause. */
  readonly barrier: TransactionBarrier | undefined
  /** Also keeps handovers away. */
  readonly splits: Pick<SplitExclusion, 'hold'>
}

type CutPorts = Pick<Ports, 'clock' | 'probe'>

const SURVEY_MS = 1_000
/** The delay of an injected fault, which outlasts the pause. */
const SLOW_CUT_MS = 1_000
const CATALOGUE_READS_MAX = 4
const NO_BARRIER: TransactionBarrier = { pause: async () => ({ isUnchanged: async () => true, resume: async () => {} }) }

export class PointCuts {
  readonly #ports: CutPorts
  readonly #deps: CutDeps

  constructor(ports: CutPorts, deps: CutDeps) {
    this.#ports = ports
    this.#deps = deps
  }

  /** Reads all groups at once and pauses nothing, so the result is no recovery point. */
  async survey(known: Positions): Promise<GroupSurvey> {
    const { groups, replicas, isStandalone } = this.#deps
    const [meta, logs] = [(await groups.meta()).flat(), await this.#logs()]
    const all = [...meta, ...logs]
    return { meta, logs, ...(isStandalone ? replicas.localSurvey(all) : await replicas.survey(all, known, SURVEY_MS)) }
  }

  /**
   * The positions of a recovery point. It waits for no node and no log that `survey` has found unavailable. Rejects with conflict during
   * a split or a handover, and with notReady if another attempt may succeed.
   */
  async cut(survey: GroupSurvey): Promise<GroupSurvey> {
    const { groups, replicas, isStandalone, barrier = NO_BARRIER, splits } = this.#deps
    const hold = await splits.hold('recovery point')
    try {
      const kinds = await groups.meta()
      const meta = kinds.flat()
      const cut = isStandalone
        ? await this.#withCatalogue(async (logs) => replicas.localSurvey([...meta, ...logs]).positions)
        : await this.#cutCluster(barrier, kinds, survey)
      await hold.verify()
      return { ...survey, meta, ...cut }
    } finally {
      hold.release()
    }
  }

  async #cutCluster(barrier: TransactionBarrier, kinds: readonly (readonly GroupId[])[], survey: GroupSurvey) {
    const { groups, replicas } = this.#deps
    const { clock, probe } = this.#ports
    const { silent } = survey
    const unavailable = new Set(survey.logs.filter((log) => !survey.positions.has(log)))
    const positions = new Map<GroupId, GroupPosition>()
    const read = async (some: readonly GroupId[], withinMs: number): Promise<Positions> => {
      const wanted = some.filter((group) => !unavailable.has(group))
      if (wanted.length > 0)
        // Only the retained messages from before the cut are certain to be in its metadata.
        for (const [group, position] of (await replicas.survey(wanted, survey.positions, withinMs, silent)).positions)
          positions.set(group, { ...position, retainedUpTo: survey.positions.get(group)?.retainedUpTo ?? 0 })
      return positions
    }
    const capture = async () => {
      for (const kind of kinds.slice(0, -1)) await read(kind, SURVEY_MS)
      const { logs } = await this.#withCatalogue(() => read(kinds.at(-1) ?? [], SURVEY_MS))
      const captured = await groups.captured()
      probe.reached('backup.metadata-cut')
      if (probe.fault('backup.slow-cut')) await sleep(clock, SLOW_CUT_MS)
      for (const kind of captured) await read(kind, SURVEY_MS)
      // A log that is created meanwhile may have no leader yet, which is no reason to fail.
      const isLate = (group: GroupId): boolean => survey.positions.has(group) && !positions.has(group)
      if ([...kinds, ...captured].flat().some(isLate)) throw new PlatformError(ERROR_CODES.notReady, 'a leader did not respond in time')
      return { logs, captured: new Set(captured.flat()) }
    }
    const { logs, captured } = (await captureOnce(barrier, silent, capture, async () => {})).capture
    await read(
      logs.filter((log) => !captured.has(log)),
      SURVEY_MS,
    )
    return { logs, positions }
  }

  /** Ids are never reused, so a catalogue that is equal before and after `read` is the one at the root's index. */
  async #withCatalogue(read: (logs: readonly GroupId[]) => Promise<Positions>): Promise<Pick<GroupSurvey, 'logs' | 'positions'>> {
    const { groups } = this.#deps
    let before = await groups.catalogue()
    for (let reads = 0; reads < CATALOGUE_READS_MAX; reads++) {
      const logs = [...groups.stripes, ...before.groups]
      const positions = await read(logs)
      const after = await groups.catalogue()
      if (after.nextId === before.nextId && isSameList(after.groups, before.groups)) return { logs, positions }
      before = after
    }
    throw new PlatformError(ERROR_CODES.notReady, 'logs are being created or deleted')
  }

  async #logs(): Promise<readonly GroupId[]> {
    const { groups } = this.#deps
    return [...groups.stripes, ...(await groups.catalogue()).groups]
  }
}
