// SPDX-License-Identifier: Apache-2.0
// The form that adds or edits an ACL rule. An edit is one PUT under the same name, so the rule is never absent, and it sends every
// condition of the rule, because a lost condition would widen it.
import { type AdminApi, segmentOf } from '../../api/admin-api.ts'
import type { Rule } from '../../api/types.ts'
import { requireUnusedName } from '../../api/unused-name.ts'
import { DialogForm, Field, listIn, SelectField, textIn } from '../../component/dialog-form.tsx'
import type { ActionRunner } from '../../component/use-action-runner.ts'

const LISTS = ['topics', 'users', 'groups', 'clientIds', 'ip'] as const
const PERMISSIONS = [
  ['allow', 'allow'],
  ['deny', 'deny'],
] as const
const ACTIONS = [
  ['all', 'publish and subscribe'],
  ['publish', 'publish'],
  ['subscribe', 'subscribe'],
] as const
const RETAIN_FLAGS = [
  ['', 'any'],
  ['true', 'only retained'],
  ['false', 'only not retained'],
] as const

interface RuleFormProps {
  readonly api: AdminApi
  readonly actions: ActionRunner
  /** Absent for a new rule. */
  readonly rule?: Rule | undefined
}

export function RuleForm({ api, actions, rule }: RuleFormProps) {
  const save = async (fields: FormData): Promise<unknown> => {
    const name = rule?.name ?? textIn(fields, 'name') ?? ''
    if (rule === undefined)
      await requireUnusedName<Rule>(api, `The rule '${name}'`, { path: '/rules', matches: (one) => one.name === name })
    const body = { ...rule, name: undefined, source: undefined, ...ruleIn(fields) }
    return actions.send(api.send('PUT', `/rules/${segmentOf(name)}`, body), `Rule ${name} was saved.`)
  }
  const list = (name: (typeof LISTS)[number]) => ({ name, value: listText(rule?.[name]) })
  return (
    <DialogForm text={rule ? 'Edit' : 'Add rule'} submitLabel="Save" isPrimary={rule === undefined} onSend={save}>
      {rule ? <code>{rule.name}</code> : <Field name="name" label="Name" isRequired />}
      <SelectField name="permission" label="Permission" options={PERMISSIONS} value={rule?.permission ?? 'allow'} />
      <SelectField name="action" label="Action" options={ACTIONS} value={rule?.action ?? 'all'} />
      <Field
        {...list('topics')}
        label="Topics"
        placeholder="plant/#, meters/%u/#"
        note="Separated by commas, or a JSON list; %u is the user name, %c the client id. Empty: all"
      />
      <Field {...list('users')} label="Only these users" placeholder="all" />
      <Field {...list('groups')} label="Only these token groups" placeholder="all" />
      <Field {...list('clientIds')} label="Only these client ids" placeholder="all" />
      <Field {...list('ip')} label="Only from these addresses" placeholder="all, or 192.0.2.0/24" />
      <Field name="qos" label="Only at these QoS levels" placeholder="all, or 0, 1" value={rule?.qos?.join(', ') ?? ''} />
      <SelectField name="retain" label="Retain flag" options={RETAIN_FLAGS} value={String(rule?.retain ?? '')} />
      <Field name="order" label="Order" type="number" value={String(rule?.order ?? 0)} note="Lower numbers are evaluated first" />
    </DialogForm>
  )
}

const ruleIn = (fields: FormData): object => ({
  order: Number(textIn(fields, 'order') ?? 0),
  permission: fields.get('permission'),
  action: fields.get('action'),
  ...Object.fromEntries(LISTS.map((name) => [name, itemsIn(fields, name)])),
  qos: listIn(fields, 'qos')?.map(Number),
  retain: fields.get('retain') === '' ? undefined : fields.get('retain') === 'true',
})

/** JSON if splitting at commas would change an item, such as the certificate subject 'CN=a,O=b'. */
const listText = (items: readonly string[] = []): string =>
  items.some((item) => /[,\r\n]|^[\s[]|\s$|^$/.test(item)) ? JSON.stringify(items) : items.join(', ')

function itemsIn(fields: FormData, name: string): unknown {
  const text = textIn(fields, name) ?? ''
  try {
    return /^\[\s*["\]]/.test(text) ? JSON.parse(text) : listIn(fields, name)
  } catch {
    throw new Error(`${text} is not a valid JSON list.`)
  }
}
