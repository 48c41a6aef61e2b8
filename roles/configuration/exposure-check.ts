// SPDX-License-Identifier: Apache-2.0
// Refuses to open a listener to other machines until the configuration, or the users that the cluster stores, say who may connect.
import type { Component } from '#base/component'
import { formatConfigError } from '#base/config/config-error'
import { DEFAULT_ADMISSION } from '#base/config/listener'
import { exposureErrors, type LoadedConfig } from '#base/config/load'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { FileReader } from '#base/port/file-reader'
import type { Broker } from '#broker'
import { IDENTITY_FILE } from '../cluster/identity.ts'

const TO_OPEN = 'or to let anyone who reaches this address connect, set security.allow_anonymous = true'
const NO_USERS = `because there are no users; give [[security.users]], or ROBUSTMQ_DEFAULT_USER and ROBUSTMQ_DEFAULT_PASSWORD, or set security.allow_anonymous = false and then run robustmq ctl users create, ${TO_OPEN}`
const ANONYMOUS_ALLOWED = `because the cluster accepts anonymous clients beside its users; first run robustmq ctl anonymous refuse, ${TO_OPEN}`

/** The errors that are certain before the start: a standalone node without data or a definitions file has no stored users. */
export async function checkExposureOffline(files: FileReader, loaded: LoadedConfig): Promise<readonly string[]> {
  const { metaAddrs, dataPath, amqp } = loaded.config
  const errors = metaAddrs.length === 0 && amqp.definitionsFile === '' ? exposureErrors(loaded, NO_USERS) : []
  return errors.length > 0 && (await files.stamp(`${dataPath}/${IDENTITY_FILE}`)) === undefined ? errors.map(formatConfigError) : []
}

/** Starts after the broker has loaded the stored users, and before its listeners open. */
export const exposureCheck = (loaded: LoadedConfig, broker: Broker): Component => ({
  name: 'exposure check',
  start: async () => {
    const isOpen = broker.shared.scopes.security.allowsAnonymous(DEFAULT_ADMISSION)
    if (!loaded.config.roles.includes('broker') || (broker.hasStoredLogins && !isOpen)) return
    const errors = exposureErrors(loaded, isOpen ? ANONYMOUS_ALLOWED : NO_USERS)
    if (errors.length > 0) throw new PlatformError(ERROR_CODES.configInvalid, errors.map(formatConfigError).join('\n'))
  },
  stop: async () => {},
})
