// SPDX-License-Identifier: Apache-2.0
// Listing and adopting former behaviours, over scripted findings.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { LISTED_BEHAVIOURS, listingOf } from '#base/compatibility/listed-behaviours'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { inTenant, type KeptBehaviour } from '#contract/change/kept-behaviour'
import { FormerBehaviours } from '#meta'
import { destinationOf } from '../../../../roles/wiring/admin-destinations.ts'
import { TestInstallation, upgradedInstallation } from '../../../installation.ts'

const behavioursOf = ({ compatibility, adoptions }: TestInstallation, kept: readonly KeptBehaviour[], suspended: readonly string[] = []) =>
  new FormerBehaviours(compatibility, adoptions, async () => ({ kept, suspended }))

const ACLS: KeptBehaviour = {
  behaviour: 'kafkaAclsOnlyInKafka',
  objects: ["topic 'a'"],
  effects: async () => [{ kind: 'access-narrows', message: 'ann is refused' }],
}
const SCRAM: KeptBehaviour = { behaviour: 'passwordsWithoutScram', objects: ["user 'ann'"] }
const tenant = (name: string, parts: Partial<KeptBehaviour>): KeptBehaviour => ({
  behaviour: 'tenantsLoseUnread',
  objects: [name],
  ...parts,
})

it('the names are distinct and in kebab case', () => {
  const names = LISTED_BEHAVIOURS.map((behaviour) => listingOf(behaviour).name)
  assert.equal(new Set(names).size, names.length)
  for (const name of names) assert.match(name, /^[a-z]+(-[a-z]+)+$/)
})

it('a new installation has none, and examines nothing', async () => {
  const { compatibility, adoptions } = new TestInstallation()
  const behaviours = new FormerBehaviours(compatibility, adoptions, () => assert.fail('surveyed'))
  assert.deepEqual(await behaviours.list(), { data: [], warnings: [] })
  assert.deepEqual(await behaviours.adopt(undefined), { adopted: [], remaining: [] })
})

it('an adoption ends only the named behaviour, and a preview ends none', async () => {
  const installation = upgradedInstallation()
  const behaviours = behavioursOf(installation, [ACLS, inTenant('acme', ACLS), { behaviour: 'lenientJsonSchemas', objects: [] }], ['idle'])
  const before = await behaviours.list()
  assert.deepEqual(before.data[0]?.affected, ["topic 'a'", "topic 'a' in tenant 'acme'"])
  assert.match(before.warnings.join(), /suspended.*'idle'/)

  const messages = (await behaviours.effectsOf('kafka-acl-scope', true)).map(({ message }) => message)
  assert.deepEqual(messages.slice(0, 2), ['ann is refused', "in tenant 'acme', ann is refused"])
  assert.match(messages[2] ?? '', /suspended tenants are unknown.*'idle'/)
  assert.deepEqual(messages.slice(3), ['this adopts kafka-acl-scope: Kafka ACLs close a topic in every protocol'])
  assert.deepEqual(await behaviours.list(), before)

  assert.deepEqual(await behaviours.adopt('kafka-acl-scope'), { adopted: ['kafka-acl-scope'], remaining: [] })
  assert.deepEqual((await behaviours.list()).data, before.data.slice(1))
  assert.equal(installation.compatibility.keeps('kafkaAclsOnlyInKafka'), false)
  assert.deepEqual(await behaviours.adopt('kafka-acl-scope'), { adopted: [], remaining: [] })
})

it('a behaviour that no component reports is not adopted', async () => {
  const installation = upgradedInstallation()
  await behavioursOf(installation, [ACLS]).adopt(undefined)
  assert.equal(installation.compatibility.keeps('anyLinkAuthenticator'), true)
})

it('nothing is stored before finalizing, but objects are changed', async (context) => {
  const installation = upgradedInstallation().setFinalized(false)
  const adopt = context.mock.fn(async () => {})
  const behaviours = behavioursOf(installation, [ACLS, tenant('a', { adopt })])
  await assert.rejects(behaviours.adopt('kafka-acl-scope'), { code: ERROR_CODES.conflict, message: /once the upgrade is finalized/ })
  const { adopted, remaining } = await behaviours.adopt(undefined)
  assert.deepEqual([adopted, remaining.map(({ name }) => name), adopt.mock.callCount()], [['tenant-keep-unread'], ['kafka-acl-scope'], 1])
  assert.equal(installation.compatibility.keeps('kafkaAclsOnlyInKafka'), true)
})

it('adopting all continues after a refusal, and reports each remainder with its step', async () => {
  const refuse = () => Promise.reject(new PlatformError(ERROR_CODES.configInvalid, 'a secret is missing'))
  const kept = [tenant('bad', { adopt: refuse }), tenant('good', { adopt: async () => {} }), tenant('file', { step: 'Edit it' }), SCRAM]
  const behaviours = behavioursOf(upgradedInstallation(), kept)
  const { adopted, remaining } = await behaviours.adopt(undefined)
  assert.deepEqual(adopted, ['tenant-keep-unread'])
  assert.deepEqual(
    [remaining[0]?.affected, remaining[0]?.steps],
    [
      ['bad', 'file'],
      ['Correct bad first: a secret is missing', 'Edit it'],
    ],
  )
  assert.match(remaining[1]?.steps.join() ?? '', /^Set the passwords again, .* security\.password_storage = "scrypt"$/)
  await assert.rejects(behaviours.effectsOf('scram-passwords', true), { code: ERROR_CODES.conflict })
})

it('an unavailable cluster fails the adoption', async () => {
  const adopt = () => Promise.reject(new PlatformError(ERROR_CODES.outcomeUnknown, 'no answer'))
  await assert.rejects(behavioursOf(upgradedInstallation(), [tenant('a', { adopt })]).adopt(undefined), /no answer/)
})

it('objects and effects are bounded, and no kind of effect is lost', async () => {
  const kept = Array.from({ length: 100 }, (_, at) =>
    tenant(`t${at}`, { effects: async () => [{ kind: at === 99 ? 'data-loss' : 'notice', message: String(at) }] }),
  )
  const behaviours = behavioursOf(upgradedInstallation(), kept)
  const [entry] = (await behaviours.list()).data
  assert.deepEqual([entry?.affected.length, entry?.affectedCount], [20, 100])
  const effects = await behaviours.effectsOf(undefined, false)
  assert.deepEqual([effects.length, effects.at(-1)?.kind], [52, 'data-loss'])
})

it('a broker answers, but not for the other routes of the cluster', () => {
  const roleFor = (role: string, path: string) => destinationOf([role], 'POST', new URL(`http://node/api/v1/cluster/${path}`))?.roles[0]
  assert.deepEqual(
    [roleFor('meta', 'defaults/adopt'), roleFor('engine', 'defaults'), roleFor('broker', 'defaults'), roleFor('meta', 'finalize')],
    ['broker', 'broker', undefined, undefined],
  )
})
