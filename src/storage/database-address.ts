// SPDX-License-Identifier: Apache-2.0
// Combines the URL, password and certificate authority of a database archive.
import type { DatabaseAddress } from '#base/port/backends'
import { withPassword } from '#base/text/host-urls'
import type { Place } from './backend.ts'

export const databaseAddress = ({ url = '', password, authority }: Place): DatabaseAddress => ({
  url: password === undefined ? url : withPassword(url, password),
  authority,
})
