// SPDX-License-Identifier: Apache-2.0
// Every cluster table that has secrets. An upgrade encrypts these, and a restore lists their entries that it has no key for.
import { USER_SECRETS } from '#broker'
import { CONNECTOR_SECRETS } from '#connector'
import type { SecretEntry, SecretForm } from '#contract/client/cluster/stored-secrets'
import { CONFIG_SECRETS, TOKEN_KEY_SECRETS } from '#server'

export const SECRET_FORMS: readonly SecretForm<SecretEntry>[] = [CONNECTOR_SECRETS, USER_SECRETS, CONFIG_SECRETS, TOKEN_KEY_SECRETS]
