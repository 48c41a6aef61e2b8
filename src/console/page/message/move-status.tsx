// SPDX-License-Identifier: Apache-2.0
// The progress of the latest move of messages out of a queue or a RocketMQ group, and the form field that limits a move.
import { type AdminApi, segmentOf } from '../../api/admin-api.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Field, textIn } from '../../component/dialog-form.tsx'
import { formatCount, formatTime } from '../../component/format.ts'
import type { ActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'

type Move = AdminApiSchemas['Move']

const POLL_INTERVAL_MS = 2_000
const OUTCOMES = { running: 'Moving', done: 'Finished', stopped: 'Stopped', cancelled: 'Cancelled' } as const

export const CountField = () => (
  <Field
    name="count"
    label="Number of messages"
    type="number"
    placeholder="All"
    note="Messages that arrive after the start are not moved"
  />
)

/** Starts a move with the form's count. Its progress then appears in `MoveStatus`. */
export function startMove(api: AdminApi, actions: ActionRunner, path: string, fields: FormData, body: object = {}): Promise<void> {
  const count = textIn(fields, 'count')
  return actions.send(api.send('POST', path, { ...body, count: count === undefined ? undefined : Number(count) }), '')
}

interface MoveStatusProps extends Pick<PageProps, 'api' | 'role'> {
  readonly actions: ActionRunner
  /** Undefined for a RocketMQ group. */
  readonly vhost?: string
  readonly from: string
}

export function MoveStatus({ api, role, actions, vhost, from }: MoveStatusProps) {
  const { value } = usePolled(`moves ${actions.count}`, POLL_INTERVAL_MS, () => api.get<AdminApiResponses['GET /moves']>('/moves'))
  const move = value?.data.find((one) => one.kind !== 'rescue' && one.vhost === vhost && one.from === from)
  if (move === undefined) return null
  const { id, state, moved, total, problem } = move
  const isRunning = state === 'running'
  return (
    <div class={`notice move ${problem !== undefined ? 'warn' : state === 'done' ? 'good' : ''}`} role="status" aria-label="Move">
      <span>{textOf(move)}</span>
      {isRunning && <progress value={moved} max={total} aria-label="Moved messages" />}
      {isRunning && hasRole(role, 'operator') && (
        <button type="button" onClick={() => void actions.run(() => api.remove(`/moves/${segmentOf(id)}`), '')}>
          Cancel move
        </button>
      )}
    </div>
  )
}

function textOf({ state, to, moved, total, skipped, problem, startedAt, startedBy }: Move): string {
  const counts = `${formatCount(moved)} of ${formatCount(total)} ${to === undefined ? 'dead letters sent back' : `messages moved to ${to}`}`
  const skips = skipped === 0 ? '' : `, ${formatCount(skipped)} skipped`
  const cause = problem === undefined ? '' : ` The others stay here: ${problem}.`
  return `${OUTCOMES[state]}: ${counts}${skips}.${cause} Started by ${startedBy}, ${formatTime(startedAt)}.`
}
