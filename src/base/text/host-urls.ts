// SPDX-License-Identifier: Apache-2.0
// Database URLs that list several hosts, as libpq allows: postgresql://user@a:5432,b:5433/plant. The URL class cannot parse them.

const AUTHORITY = /^([a-z]+:\/\/(?:[^/?#]*@)?)([^/?#@]*)(.*)$/s

/** One URL per host, in the listed order. */
export function hostUrls(url: string): readonly string[] {
  const [, before, hosts, after] = AUTHORITY.exec(url) ?? []
  return hosts?.split(',').map((host) => `${before}${host.trim()}${after}`) ?? [url]
}

/** The hosts and ports of a URL, without the credentials. */
export const hostsOf = (url: string): string => AUTHORITY.exec(url)?.[2] ?? ''

/** Adds a password, or replaces the one in the URL. */
export const withPassword = (url: string, password: string): string =>
  url.replace(/^([a-z]+:\/\/)(?:([^:/?#]*)(?::[^/?#]*)?@)?/i, (_, scheme, user = '') => `${scheme}${user}:${encodeURIComponent(password)}@`)
