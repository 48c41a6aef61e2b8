// SPDX-License-Identifier: Apache-2.0
// Bans a client by its id, user name or host.
import { useState } from 'preact/hooks'
import { ResourceForm } from '../../resource/resource-form.tsx'
import type { Editor } from '../../resource/use-editor.ts'
import { BAN_FORM } from '../access/bans.tsx'

interface BanButtonProps {
  readonly editor: Editor
  readonly client: {
    readonly clientId?: string
    readonly clientIds?: readonly string[]
    readonly username?: string
    readonly address?: string
  }
}

export function BanButton({ editor, client: { clientId = '', clientIds = [clientId], username, address } }: BanButtonProps) {
  const [chosen, setChosen] = useState<string>()
  const targets = [
    ...clientIds.map((value) => ({ kind: 'client-id', value, label: `Client id ${value}` })),
    { kind: 'username', value: username, label: `User ${username}` },
    { kind: 'address', value: hostOf(address), label: `Address ${hostOf(address)}` },
  ].filter(({ value }) => value)
  const target = targets.find(({ label }) => label === chosen) ?? targets[0]
  const header = (
    <label class="field">
      <span>Ban by</span>
      <select aria-label="Ban by" value={target?.label} onInput={({ currentTarget }) => setChosen(currentTarget.value)}>
        {targets.map(({ label }) => (
          <option key={label} value={label}>
            {label}
          </option>
        ))}
      </select>
      <small>Every matching client is disconnected, in all protocols. Lift the ban under Access.</small>
    </label>
  )
  return (
    <ResourceForm
      {...BAN_FORM}
      editor={editor}
      resource="bans"
      text="Ban"
      submitLabel="Ban"
      isPrimary={false}
      preset={target}
      hidden={['kind', 'value']}
      header={header}
    />
  )
}

const hostOf = (address: string | undefined): string | undefined => address?.replace(/^\[|\]?:\d+$/g, '')
