// SPDX-License-Identifier: Apache-2.0
// One client's decisions about named resources, such as groups, queues and exchanges. Clients ask about the same ones with every request.
import type { Access } from '../security/access.ts'
import type { Security } from '../security/security.ts'

/** A protocol's kind of resource. It translates an action into the questions that ACL rules answer. */
export interface ResourceKind<Action extends string> {
  /** `qualifier` completes the name, as a virtual host does. The result may depend only on the arguments and the security settings. */
  decide(access: Access, action: Action, name: string, qualifier: string | undefined): boolean
  /** A wrong denial refuses no request, so even one that a failed callback caused may be cached. */
  readonly isPrecaution?: boolean
}

interface Decision {
  readonly kind: object
  readonly action: string
  readonly qualifier: string | undefined
  readonly isAllowed: boolean
  /** The next decision about the same name. A chain needs no composite key, which would cost a string per message. */
  readonly next: Decision | undefined
}

/** The cache is cleared when full. */
const DECISIONS_MAX = 1024
/** Longer names are not cached, to bound memory. */
const NAME_LENGTH_MAX = 256

export class PermissionCache {
  readonly #security: Security
  readonly #access: Access
  readonly #byName = new Map<string, Decision>()
  #count = 0
  #version = 0
  #account: Access['account']

  constructor(security: Security, access: Access) {
    this.#security = security
    this.#access = access
  }

  may<Action extends string>(action: Action, kind: ResourceKind<Action>, name: string, qualifier: string | undefined): boolean {
    this.#refresh()
    const first = this.#byName.get(name)
    for (let known = first; known !== undefined; known = known.next)
      if (known.kind === kind && known.action === action && known.qualifier === qualifier) return known.isAllowed
    const isAllowed = kind.decide(this.#access, action, name, qualifier)
    if (name.length <= NAME_LENGTH_MAX && (isAllowed || kind.isPrecaution === true || this.#security.areDenialsCacheable)) {
      this.#byName.set(name, { kind, action, qualifier, isAllowed, next: first })
      this.#count++
    }
    return isAllowed
  }

  #refresh(): void {
    const { version } = this.#security
    const { account } = this.#access
    if (version === this.#version && account === this.#account && this.#count < DECISIONS_MAX) return
    this.#version = version
    this.#account = account
    this.#count = 0
    this.#byName.clear()
  }
}
