// SPDX-License-Identifier: Apache-2.0
// Lists the changes whose side effects are held, and confirms or undoes them.
import { useState } from 'preact/hooks'
import { segmentOf, sentence } from '../../api/admin-api.ts'
import type { HeldChange, ListResponse, UndoOutcome } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { EffectList } from '../../component/effects.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatTime } from '../../component/format.ts'
import { Outcome, Title } from '../../component/title.tsx'
import { type ActionRunner, useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'

export function HeldChangesPage({ api, role }: PageProps) {
  const changes = usePolled('changes', 5000, () => api.get<ListResponse<HeldChange>>('/changes'))
  const actions = useActionRunner(() => changes.refresh())
  return (
    <>
      <Title text="Held changes" note="Deletions that a change did not ask for wait here, so that it can be undone" />
      <Outcome of={actions} />
      <Failure of={changes.failure} />
      {changes.value?.data.map((change) => (
        <ChangePanel key={change.id} api={api} role={role} change={change} actions={actions} />
      ))}
      {changes.value?.data.length === 0 && <p class="empty">No change is held.</p>}
    </>
  )
}

interface ChangePanelProps extends Pick<PageProps, 'api' | 'role'> {
  readonly change: HeldChange
  readonly actions: ActionRunner
}

function ChangePanel({ api, role, change: { id, summary, changedAt, effects }, actions }: ChangePanelProps) {
  const [lines, setLines] = useState<string>()
  const path = `/changes/${segmentOf(id)}`
  const undo = async (): Promise<void> => {
    const outcome = await api.send<UndoOutcome>('POST', `${path}/undo`)
    setLines(outcome.lines)
    if (!outcome.isRestored)
      throw new Error(`${id} is not undone yet: restore the lines below in the configuration of every node, and reload.`)
  }
  return (
    <section class="panel held-change" aria-label={id}>
      <h2>{id}</h2>
      <p>
        {sentence(summary)} <span class="muted">{formatTime(changedAt)}</span>
      </p>
      <p>If you confirm it:</p>
      <EffectList effects={effects.map(({ isHeld: _, ...effect }) => effect)} />
      {lines !== undefined && <pre class="payload">{lines}</pre>}
      {hasRole(role, 'operator') && (
        <div class="choices">
          <button type="button" onClick={() => void actions.run(undo, `${id} was undone.`)}>
            Undo
          </button>
          <ConfirmedButton
            text="Confirm"
            question={`End the hold of ${id}?`}
            explanation="Its side effects act now, and it can no longer be undone."
            api={api}
            actions={actions}
            change={['POST', `${path}/confirm`]}
            notice={`${id} was confirmed.`}
          />
        </div>
      )}
    </section>
  )
}
