// SPDX-License-Identifier: Apache-2.0
// The form that adds or edits an entry of topic settings. It sends only the changed fields, so keys that it does not show are kept.
import { type AdminApi, segmentOf } from '../../api/admin-api.ts'
import type { TopicSettings } from '../../api/types.ts'
import { requireUnusedName } from '../../api/unused-name.ts'
import { DialogForm, Field, SelectField, textIn } from '../../component/dialog-form.tsx'
import type { ActionRunner } from '../../component/use-action-runner.ts'

const TEXT_KEYS = ['filter', 'max_age', 'max_bytes', 'storage', 'archive', 'keep_local', 'order_by', 'unread']
const JSON_KEYS = ['max_qos', 'copies', 'inherit']

const CHOICES = {
  unread: [
    ['', 'Not set'],
    ['keep', 'Keep until read'],
    ['delete', 'Delete at the default limits or on a low disk'],
  ],
  max_qos: [
    ['', 'Not set'],
    ['2', 'QoS 2'],
    ['1', 'QoS 1'],
    ['0', 'QoS 0'],
  ],
  copies: [
    ['', 'Not set'],
    ['3', 'At least three'],
    ['1', 'One: lost with its disk'],
  ],
  inherit: [
    ['true', 'Inherit from the next matching entry'],
    ['false', 'Use the defaults'],
  ],
} as const

interface TopicSettingsFormProps {
  readonly api: AdminApi
  readonly actions: ActionRunner
  /** Absent for a new entry. */
  readonly entry?: TopicSettings
}

export function TopicSettingsForm({ api, actions, entry }: TopicSettingsFormProps) {
  const save = async (fields: FormData): Promise<unknown> => {
    const order = textIn(fields, 'order')
    const body = { order: order === undefined ? undefined : Number(order), settings: changesIn(fields, entry) }
    const name = entry?.name ?? textIn(fields, 'name') ?? ''
    if (entry === undefined)
      await requireUnusedName<TopicSettings>(api, `The entry '${name}'`, { path: '/topic-settings', matches: (one) => one.name === name })
    return actions.send(api.send('PATCH', `/topic-settings/${segmentOf(name)}`, body), 'The settings were saved.')
  }
  const field = (name: string) => ({ name, value: shownValue(entry, name) })
  const choice = (name: keyof typeof CHOICES) => {
    const value = shownValue(entry, name)
    const isListed = CHOICES[name].some(([option]) => option === value)
    return { name, value, options: isListed ? CHOICES[name] : [...CHOICES[name], [value, value] as const] }
  }
  return (
    <DialogForm text={entry ? 'Edit' : 'Add settings'} submitLabel="Save" isPrimary={entry === undefined} onSend={save}>
      {entry === undefined && <Field name="name" label="Name" isRequired />}
      <Field {...field('filter')} label="Topic filter" placeholder="plant/#" isRequired />
      <SelectField {...choice('inherit')} label="Keys that are not set" />
      <Field {...field('max_age')} label="Retention time" placeholder="1h" />
      <Field {...field('max_bytes')} label="Retention size" placeholder="16MiB" />
      <SelectField {...choice('unread')} label="Unread messages" />
      <Field {...field('storage')} label="Storage" placeholder="segment, rocksdb, memory or external" />
      <Field
        {...field('order_by')}
        label="Ordering key"
        placeholder="[2, 4]"
        note="Topics that agree in these levels keep their order; [] for all"
      />
      <SelectField {...choice('max_qos')} label="Maximum QoS" />
      <SelectField {...choice('copies')} label="Copies in a cluster" />
      <Field
        {...field('archive')}
        label="Archive"
        note="Name of an archive, which a tenant must be granted: older messages move there, or with external storage all payloads"
      />
      <Field {...field('keep_local')} label="Local retention" placeholder="1d" note="With an archive only, and not with external storage" />
      <Field name="order" label="Order" type="number" value={String(entry?.order ?? '')} note="Lower numbers are evaluated first" />
    </DialogForm>
  )
}

/** A new entry inherits unless it says otherwise, and a stored one only if it says so. */
function shownValue(entry: TopicSettings | undefined, key: string): string {
  const value = entry?.settings[key] ?? (key === 'inherit' ? entry === undefined : '')
  return Array.isArray(value) ? `[${value.join(', ')}]` : String(value)
}

/** A cleared field becomes null, which removes its key. */
function changesIn(fields: FormData, entry: TopicSettings | undefined): object {
  const changes: Record<string, unknown> = {}
  for (const key of [...TEXT_KEYS, ...JSON_KEYS]) {
    if (fields.get(key) === shownValue(entry, key)) continue
    const text = textIn(fields, key)
    changes[key] = text === undefined ? null : JSON_KEYS.includes(key) ? JSON.parse(text) : text
  }
  // One copy needs one replica.
  if (changes['copies'] === 1) changes['replicas'] = 1
  else if ('copies' in changes && entry?.settings['copies'] === 1) changes['replicas'] = null
  return changes
}
