// SPDX-License-Identifier: Apache-2.0
// The switch that accepts or refuses anonymous clients. It shows the value in effect, which a stored decision may have taken from the file.
import type { ListResponse, Setting } from '../../api/types.ts'
import { usePolled } from '../../api/use-polled.ts'
import { Failure } from '../../component/failure.tsx'
import { Outcome } from '../../component/title.tsx'
import { useActionRunner } from '../../component/use-action-runner.ts'
import type { PageProps } from '../page.ts'

const PATH = '/config?key=security.allow_anonymous'

export function AnonymousSwitch({ api, onChanged }: Pick<PageProps, 'api'> & { readonly onChanged: () => void }) {
  const { value, failure, refresh } = usePolled(PATH, 10_000, () => api.get<ListResponse<Setting>>(PATH))
  const actions = useActionRunner(() => {
    refresh()
    onChanged()
  })
  const setting = value?.data[0]
  const isAllowed = setting?.value === 'true'
  const toggle = (event: Event): void => {
    // The switch moves once the node has the change.
    event.preventDefault()
    void actions.run(
      () => api.send(isAllowed ? 'DELETE' : 'PUT', '/anonymous-access'),
      `Anonymous clients are ${isAllowed ? 'refused' : 'accepted'}.`,
    )
  }
  return (
    <>
      {setting && (
        <div class="line">
          <label class="check">
            <input type="checkbox" role="switch" checked={isAllowed} aria-checked={isAllowed} onClick={toggle} />
            Accept anonymous clients
          </label>
          <span class="muted">
            {setting.origin === 'default' ? 'The default' : `From ${setting.source}`}. A listener can have its own setting.
          </span>
        </div>
      )}
      <Outcome of={actions} />
      <Failure of={failure} />
    </>
  )
}
