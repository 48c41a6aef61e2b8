// SPDX-License-Identifier: Apache-2.0
// The banner above every page of a trial copy, with the button that ends the trial.
import { usePolled } from '../../api/use-polled.ts'
import { ConfirmedButton } from '../../component/confirmed-button.tsx'
import { Failure } from '../../component/failure.tsx'
import { formatTime } from '../../component/format.ts'
import { useActionRunner } from '../../component/use-action-runner.ts'
import { hasRole, type PageProps } from '../page.ts'

export function TrialBanner({ api, role }: Pick<PageProps, 'api' | 'role'>) {
  // A failure is not shown, because each page reports an unreachable node itself.
  const { value, refresh } = usePolled('trial', 30_000, () => api.get<AdminApiSchemas['Trial']>('/trial'))
  const actions = useActionRunner(refresh)
  if (value?.isTrial !== true) return null
  return (
    <section class="notice warn banner" aria-label="Trial">
      <p>
        <b>This is a trial copy{value.takenAt !== undefined && `, with the data of ${formatTime(value.takenAt)}`}.</b> It runs no connector
        or link, changes no archive, and lets no message expire.
      </p>
      {hasRole(role, 'admin') && (
        <ConfirmedButton
          text="End the trial"
          question="End the trial?"
          explanation="This copy becomes an ordinary cluster. That cannot be undone."
          api={api}
          actions={actions}
          change={['DELETE', '/trial']}
          notice=""
        />
      )}
      <Failure of={actions.failure} />
    </section>
  )
}
