// SPDX-License-Identifier: Apache-2.0
// The behaviours of earlier releases that still apply, with the buttons that adopt the current defaults.
import { sentence } from '../../api/admin-api.ts'
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { formatCount } from '../../component/format.ts'
import { type Column, Table } from '../../component/table.tsx'
import { Outcome } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import type { PageProps } from '../page.ts'

type FormerBehaviour = AdminApiSchemas['FormerBehaviour']

/** Each request examines all tenants. */
const POLL_INTERVAL_MS = 30_000
const ADOPT = '/cluster/defaults/adopt'

function affectedText({ affected, affectedCount }: FormerBehaviour): string {
  if (affectedCount === 0) return 'Nothing yet'
  return affected.join(', ') + (affectedCount > affected.length ? ` and ${formatCount(affectedCount - affected.length)} more` : '')
}

const COLUMNS: readonly Column<FormerBehaviour>[] = [
  { title: 'Name', render: ({ name }) => <code>{name}</code> },
  { title: 'Now', kind: 'text', render: ({ kept }) => kept },
  { title: 'Current default', kind: 'text', render: ({ current }) => current },
  {
    title: 'Affects',
    kind: 'text',
    render: (one) => <span class={one.affectedCount === 0 ? 'muted' : undefined}>{affectedText(one)}</span>,
  },
]

export function FormerBehaviours({ api }: Pick<PageProps, 'api'>) {
  const { value, refresh } = usePolled('defaults', POLL_INTERVAL_MS, () =>
    api.get<AdminApiResponses['GET /cluster/defaults']>('/cluster/defaults'),
  )
  const actions = useActionRunner(refresh)
  if (value === undefined || value.data.length === 0) return <Outcome of={actions} />
  const adoption = ({ name, isAdoptable, steps }: FormerBehaviour) => (
    <>
      {isAdoptable && (
        <ConfirmedButton
          text="Adopt"
          question={`Adopt ${name}?`}
          explanation="The current default applies at once, on all nodes."
          api={api}
          actions={actions}
          change={['POST', ADOPT, { name }]}
          notice={`The default for ${name} was adopted.`}
        />
      )}
      {steps.map((step) => (
        <div key={step}>{sentence(step)}</div>
      ))}
    </>
  )
  return (
    <>
      <Outcome of={actions} />
      <details class="former">
        <summary>Former behaviours that still apply: {value.data.length}</summary>
        <section class="stack" aria-label="Former behaviours">
          <div class="summary-line">
            <p>An earlier release created this installation, which keeps its behaviour until you adopt the current defaults.</p>
            {value.data.some(({ isAdoptable }) => isAdoptable) && (
              <ConfirmedButton
                text="Adopt all"
                question="Adopt all current defaults?"
                explanation="They apply at once, on all nodes. Those that need a manual step stay in the list."
                api={api}
                actions={actions}
                change={['POST', ADOPT, { all: true }]}
                notice="The defaults that need no manual step were adopted."
              />
            )}
          </div>
          {value.warnings.map((warning) => (
            <p key={warning} class="notice warn">
              {sentence(warning)}
            </p>
          ))}
          <Table
            label="Former behaviours"
            entries={value.data}
            keyOf={({ name }) => name}
            columns={[...COLUMNS, { title: 'To adopt', kind: 'text', render: adoption }]}
          />
        </section>
      </details>
    </>
  )
}
