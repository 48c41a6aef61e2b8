// SPDX-License-Identifier: Apache-2.0
// The address of an admin API, as users write it.

/** Normalizes an address, so that 'host:58080' and 'http://host:58080/' share a login. */
export function normalizeUrl(written: string): string {
  const url = /^\w+:\/\//.test(written) ? written : `http://${written}`
  return url.replace(/\/+$/, '').replace(/\/api\/v1$/, '')
}

export const isAdminUrl = (url: string): boolean => /^https?:\/\/[^/@\s]+(\/\S*)?$/.test(url) && URL.canParse(url)

export const isUnencryptedRemote = (url: string): boolean => !/^(https:|http:\/\/(localhost|127[.\d]+|\[::1\])([:/]|$))/.test(url)
