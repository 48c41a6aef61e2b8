// SPDX-License-Identifier: Apache-2.0
// The card of continuous backup: its state, the span of its recovery points, and a button that writes one.
import { useState } from 'preact/hooks'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { formatSince, formatTime } from '../../component/format.ts'
import { PropertyList } from '../../component/property-list.tsx'
import { Outcome } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'

type Status = AdminApiSchemas['BackupStatus']

const COLOURS: Readonly<Record<Status['state'], string>> = { off: '', waiting: 'warn', starting: '', ok: 'good', failing: 'bad' }

const pointRow = (name: string, time: string | undefined) =>
  time === undefined ? ([name, 'none'] as const) : ([name, formatTime(time), `${formatSince(time)} ago`] as const)

export function ContinuousBackup({ api, role }: Pick<PageProps, 'api' | 'role'>) {
  const { value: status, failure, refresh } = usePolled('backups', 5000, () => api.get<Status>('/backups'))
  const actions = useActionRunner(refresh)
  const [isWriting, setWriting] = useState(false)
  if (status === undefined) return <Failure of={failure} />
  const { state, problem } = status
  const isRepeated = problem !== undefined && actions.failure?.message.toLowerCase().includes(problem.toLowerCase()) === true
  const backUp = async (): Promise<void> => {
    setWriting(true)
    await actions.run(() => api.apply('POST', '/backups/points'), 'A recovery point was written.')
    setWriting(false)
  }
  return (
    <section class="panel stack" aria-label="Continuous backup">
      <div class="title">
        <h2>Continuous backup</h2>
        <span class={`pill ${COLOURS[state]}`}>{state}</span>
        {hasRole(role, 'admin') && state !== 'off' && state !== 'waiting' && (
          <div class="actions">
            <button type="button" disabled={isWriting} onClick={() => void backUp()}>
              Back up now
            </button>
          </div>
        )}
      </div>
      <Outcome of={actions} />
      <Failure of={failure} />
      {problem !== undefined && !isRepeated && <p class={`notice ${state === 'failing' ? 'bad' : 'warn'}`}>{problem}</p>}
      {state === 'off' ? (
        <p class="muted">To turn it on, set backup.archive on every engine.</p>
      ) : (
        <PropertyList
          rows={[
            pointRow('Newest point', status.newestAt),
            pointRow('Oldest point', status.oldestAt),
            ...(status.damage === undefined ? [] : [['Damaged points', String(status.damagedPoints ?? 'some'), status.damage] as const]),
            ['Schedule', `every ${status.interval}, kept for ${status.keep}`],
            ['Archive', status.archive, status.node === undefined ? '' : `written by node ${status.node}`],
          ]}
        />
      )}
    </section>
  )
}
