// SPDX-License-Identifier: Apache-2.0
// Combines the URL, password and certificate authority of a database archive.
import type { DatabaseAddress } from '#base/port/backends'
import { withPassword } from '#base/text/host-urls'
import type { ArchiveLocation } from './backend.ts'

export const databaseAddress = ({ url = '', password, authority }: ArchiveLocation): DatabaseAddress => ({
  url: password === undefined ? url : withPassword(url, password),
  authority,
})
