// SPDX-License-Identifier: Apache-2.0
// The notice of an upgrade that is not finalized yet, with the risks of a rollback and the form that finalizes it.
import { usePolled } from '../../api/use-polled.ts'
import { DialogForm } from '../../component/dialog-form.tsx'
import { hasRole, type PageProps } from '../page.ts'

export function UpgradeNotice({ api, role }: Pick<PageProps, 'api' | 'role'>) {
  const { value, refresh } = usePolled('upgrade', 5000, () => api.get<AdminApiResponses['GET /cluster/upgrade']>('/cluster/upgrade'))
  if (value === undefined || value.state === 'finalized') return null
  const finalize = async (): Promise<void> => {
    await api.send('POST', '/cluster/finalize')
    refresh()
  }
  return (
    <section class="notice warn stack" aria-label="Upgrade">
      <p>{value.message}</p>
      {value.rollbackRisks.length > 0 && (
        <ul aria-label="Risks of a rollback">
          {value.rollbackRisks.map((risk) => (
            <li key={risk}>After a rollback: {risk}</li>
          ))}
        </ul>
      )}
      {value.state === 'unfinalized' && hasRole(role, 'admin') && (
        <div>
          <DialogForm text="Finalize the upgrade" submitLabel="Finalize" onSend={finalize}>
            <p>This cannot be undone. The previous release will refuse the data, and all later backups.</p>
          </DialogForm>
        </div>
      )}
    </section>
  )
}
