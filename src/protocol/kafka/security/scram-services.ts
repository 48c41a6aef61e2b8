// SPDX-License-Identifier: Apache-2.0
// DescribeUserScramCredentials and AlterUserScramCredentials (KIP-554), on the users that all protocols share (D-1232).

import { Semaphore } from '#base/async/semaphore'
import { inTurns, mapInTurns } from '#base/async/turns'
import { groupBy } from '#base/collection/group-by'
import { DEFAULT_ADMISSION } from '#base/config/listener'
import { readUser } from '#base/config/security-table'
import {
  DIGEST_BYTES,
  formatStoredPassword,
  ITERATIONS_MIN,
  isScramPair,
  parseStoredPassword,
  type ScramPassword,
  scramVerifierOf,
} from '#base/password'
import type { HashDigest, Hashing } from '#base/port/hashing'
import { saslprep, userNameOf } from '#base/text/saslprep'
import type { UserEntry } from '#broker'
import { nameOfCode } from '../codec/acl-codes.ts'
import { api, type RequestOf } from '../codec/api.ts'
import { bytes, int8, int16, int32, list, nullableString, string } from '../codec/field.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import type { KafkaContext } from '../context.ts'
import { type Caller, type Service, serve } from '../service.ts'
import { authorizeCluster, orTimeout, Refusal } from '../topic/refusal.ts'
import { errorOf } from '../topic/request/outcomes.ts'

const MECHANISM: Readonly<Record<HashDigest, number>> = Object.freeze({ sha256: 1, sha512: 2 })
/** Kafka's limit. */
const ITERATIONS_MAX = 16_384
const SALT_BYTES_MAX = 1_024
const ALTERATIONS_MAX = 1_000

const OUTCOME = { error: int16, message: nullableString }

export const DESCRIBE_USER_SCRAM_CREDENTIALS = api(
  { name: 'DescribeUserScramCredentials', key: 50, versions: [0, 0], flexibleFrom: 0 },
  { users: list({ name: string }) },
  {
    throttleMs: int32.or(0),
    ...OUTCOME,
    results: list({ name: string, ...OUTCOME, credentials: list({ mechanism: int8, iterations: int32 }) }),
  },
)

export const ALTER_USER_SCRAM_CREDENTIALS = api(
  { name: 'AlterUserScramCredentials', key: 51, versions: [0, 0], flexibleFrom: 0, elementsMax: ALTERATIONS_MAX },
  {
    deletions: list({ name: string, mechanism: int8 }),
    upsertions: list({ name: string, mechanism: int8, iterations: int32, salt: bytes, saltedPassword: bytes }),
  },
  { throttleMs: int32.or(0), results: list({ name: string, ...OUTCOME }) },
)

type AlterRequest = RequestOf<typeof ALTER_USER_SCRAM_CREDENTIALS>
type Upsertion = AlterRequest['upsertions'][number]
type Alteration = AlterRequest['deletions'][number] | Upsertion

const NOT_FOUND = new Refusal(KAFKA_ERROR.resourceNotFound, 'The user has no such SCRAM credential.')
const DUPLICATE = new Refusal(KAFKA_ERROR.duplicateResource, 'The request names the same credential twice.')
const OF_FILE = new Refusal(KAFKA_ERROR.policyViolation, 'This user is defined in the configuration file: change it there.')
const unacceptable = (message: string): Refusal => new Refusal(KAFKA_ERROR.unacceptableCredential, message)

export function scramServices(context: KafkaContext): readonly Service[] {
  // Alterations read a user and write it back. Clients send them all to the controller.
  const oneAtATime = new Semaphore(1)
  return [
    serve(DESCRIBE_USER_SCRAM_CREDENTIALS, async ({ users }, { caller }) => {
      const refusal = authorizeCluster(caller, 'describe')
      return { ...errorOf(refusal), results: refusal === undefined ? await describe(context, users) : [] }
    }),
    serve(ALTER_USER_SCRAM_CREDENTIALS, async ({ deletions, upsertions }, { caller }) => {
      const byUser = groupBy([...deletions, ...upsertions], ({ name }) => name)
      const refusal = authorizeCluster(caller, 'alter')
      const outcomes = refusal === undefined ? await oneAtATime.run(() => alterUsers(context, caller, byUser)) : []
      return { results: [...byUser.keys()].map((name, at) => ({ name, ...errorOf(refusal ?? outcomes[at]) })) }
    }),
  ]
}

/** An empty list asks for every user that can log in with SCRAM. */
async function describe(context: KafkaContext, wanted: readonly { readonly name: string }[]) {
  const {
    ports: { clock },
    managedSecurity,
    config,
  } = context
  const users = new Map([...managedSecurity.users.entries, ...(await usersOfFile(context))])
  const ofPlainPassword = Object.values(MECHANISM).map((mechanism) => ({ mechanism, iterations: config().security.scramIterations }))
  const named = groupBy(wanted, ({ name }) => name)
  const results = await mapInTurns(clock, named.size === 0 ? users.keys() : named.keys(), (name) => {
    if ((named.get(name)?.length ?? 0) > 1) return { name, ...errorOf(DUPLICATE), credentials: [] }
    const user = users.get(userNameOf(name))
    const stored = verifiersOf(user).map(({ digest, iterations }) => ({ mechanism: MECHANISM[digest], iterations }))
    const credentials = user?.password === undefined ? stored.sort((a, b) => a.mechanism - b.mechanism) : ofPlainPassword
    return { name, ...errorOf(credentials.length === 0 ? NOT_FOUND : undefined), credentials }
  })
  return named.size === 0 ? results.filter(({ credentials }) => credentials.length > 0) : results
}

async function usersOfFile({ ports, config }: KafkaContext): Promise<ReadonlyMap<string, UserEntry>> {
  const users = new Map<string, UserEntry>()
  await inTurns(ports.clock, config().security.users, (user) => void users.set(userNameOf(user.userName), user))
  return users
}

const verifiersOf = (user: UserEntry | undefined): readonly ScramPassword[] =>
  [user?.passwordHash, user?.secondHash].flatMap((hash = '') => {
    const stored = parseStoredPassword(hash)
    return stored?.kind === 'scram' ? stored : []
  })

async function alterUsers(context: KafkaContext, caller: Caller, byUser: ReadonlyMap<string, readonly Alteration[]>) {
  const ofFile = await usersOfFile(context)
  const outcomes = await Promise.all(
    [...byUser].map(async ([name, alterations]) =>
      ofFile.has(userNameOf(name)) ? OF_FILE : await orTimeout(alterUser(context, caller, userNameOf(name), alterations)),
    ),
  )
  // Applying a change to the caller's own user disconnects it, so that is left to the table's watch, which fires after the response.
  const { managedSecurity } = context
  const isOwn = [...byUser.keys()].some((name) => userNameOf(name) === caller.userName)
  const unconfirmed = await orTimeout(isOwn ? managedSecurity.applyOnOthers() : managedSecurity.applyEverywhere())
  return unconfirmed instanceof Refusal ? outcomes.map((outcome) => outcome ?? unconfirmed) : outcomes
}

/** Applies all alterations of one user, or none. A user without credentials is deleted. */
async function alterUser(
  { ports, shared, managedSecurity, users }: KafkaContext,
  caller: Caller,
  userName: string,
  alterations: readonly Alteration[],
): Promise<Refusal | undefined> {
  const { security } = shared.scopes
  if (saslprep(userName) === undefined || readUser({ userName, password: 'unused' }).kind === 'refused')
    return unacceptable('The user name is empty, too long, or has characters that SCRAM prohibits.')
  const conflict = users.nameConflict(userName)
  if (conflict !== undefined) return unacceptable(`The user name is reserved: ${conflict}.`)
  await managedSecurity.users.refresh(userName)
  const before = managedSecurity.users.entries.get(userName)
  const verifiers = alterVerifiers(ports.hashing, verifiersOf(before), alterations)
  if (verifiers instanceof Refusal) return verifiers
  const [passwordHash, secondHash] = verifiers.map(formatStoredPassword)
  if (passwordHash === undefined) await users.remove(userName)
  else {
    // The first user locks out anonymous clients, unless the administrator is one of them.
    if (!security.hasUsers(DEFAULT_ADMISSION) && caller.userName !== undefined) await managedSecurity.setAllowAnonymous(false)
    await users.put(userName, { passwordHash, secondHash })
  }
  ports.logger.log('info', 'SCRAM credentials changed', { user: userName, by: caller.userName, address: caller.address })
  return undefined
}

/** The newest verifier comes first, because plain passwords are checked against the first. */
function alterVerifiers(
  hashing: Hashing,
  current: readonly ScramPassword[],
  alterations: readonly Alteration[],
): readonly ScramPassword[] | Refusal {
  if (new Set(alterations.map(({ mechanism }) => mechanism)).size < alterations.length) return DUPLICATE
  let verifiers = current
  for (const alteration of alterations) {
    const digest = nameOfCode(MECHANISM, alteration.mechanism)
    if (digest === undefined) return new Refusal(KAFKA_ERROR.unsupportedSaslMechanism, 'The SCRAM mechanism is unknown.')
    const others = verifiers.filter((verifier) => verifier.digest !== digest)
    const added = 'salt' in alteration ? verifierOf(hashing, digest, alteration) : undefined
    if (added instanceof Refusal) return added
    if (added === undefined && others.length === verifiers.length) return NOT_FOUND
    verifiers = added === undefined ? others : [added, ...others]
  }
  // Whoever replaces a password that was set as a whole does not expect the old one to live on in the other mechanism.
  const replacesPair = isScramPair(hashing, current) && alterations.some((alteration) => 'salt' in alteration)
  return replacesPair ? verifiers.filter((verifier) => !current.includes(verifier)) : verifiers
}

function verifierOf(hashing: Hashing, digest: HashDigest, { iterations, salt, saltedPassword }: Upsertion): ScramPassword | Refusal {
  if (iterations < ITERATIONS_MIN || iterations > ITERATIONS_MAX)
    return unacceptable(`Iterations must be from ${ITERATIONS_MIN} to ${ITERATIONS_MAX}.`)
  if (salt.length === 0 || salt.length > SALT_BYTES_MAX) return unacceptable(`The salt must have 1 to ${SALT_BYTES_MAX} bytes.`)
  if (saltedPassword.length !== DIGEST_BYTES[digest]) return unacceptable(`The salted password must have ${DIGEST_BYTES[digest]} bytes.`)
  return scramVerifierOf(hashing, digest, saltedPassword, salt, iterations)
}
