// SPDX-License-Identifier: Apache-2.0
// Topic rewrite rules. They run first, so the ACL, storage and subscribers see only the result. A prefix such as '$delayed/5/' or
// '$share/group/' is kept, and the rest is rewritten.
import { must } from '#base/assert'
import { FilterList } from '#base/collection/filter-list'
import { LinearRegex } from '#base/text/linear-regex'
import { isValidFilter } from '#base/topic-filter'
import { isDelayedName } from './delayed-name.ts'
import { hasPrefix } from './filter-name.ts'
import { type ClientNames, Template } from './template.ts'

/** As in [[mqtt.rewrite]]; the regex is one that LinearRegex compiles. */
export interface RewriteSetting {
  readonly action: 'publish' | 'subscribe' | 'all'
  readonly filter: string
  readonly regex: string
  readonly to: string
}

interface Rule {
  readonly filter: string
  readonly regex: LinearRegex
  readonly to: Template
}

export interface RewriteRules {
  readonly publish: FilterList<Rule>
  readonly subscribe: FilterList<Rule>
}

/** Longer names that match a rule's filter are refused, since they must not bypass the rule. */
const CHARACTERS_MAX = 1024
const TOPIC_BYTES_MAX = 0xffff

export class TopicRewriter {
  readonly #levelsMax: number
  #rules: RewriteRules = { publish: new FilterList([]), subscribe: new FilterList([]) }

  constructor(levelsMax: number, settings: readonly RewriteSetting[]) {
    this.#levelsMax = levelsMax
    this.setRules(settings)
  }

  /** The object's identity changes whenever cached results become stale. */
  get rules(): RewriteRules {
    return this.#rules
  }

  setRules(settings: readonly RewriteSetting[]): void {
    const rulesFor = (action: RewriteSetting['action']): readonly Rule[] =>
      settings
        .filter((setting) => setting.action === action || setting.action === 'all')
        .map(({ filter, regex, to }) => ({
          filter,
          regex: must(LinearRegex.compile(regex), 'the configuration holds only patterns that compile'),
          to: new Template(to),
        }))
    this.#rules = { publish: new FilterList(rulesFor('publish')), subscribe: new FilterList(rulesFor('subscribe')) }
  }

  /** The rewritten topic; undefined if the result is invalid. */
  topic(topic: string, names: ClientNames): string | undefined {
    const rewritten = apply(this.#rules.publish, topic, names)
    if (rewritten === topic) return topic
    return rewritten !== undefined && !/[+#]/.test(rewritten) && this.#fits(rewritten) ? rewritten : undefined
  }

  /** The rewritten filter, which has no prefix; undefined if the result is invalid. */
  filter(filter: string, names: ClientNames): string | undefined {
    const rewritten = apply(this.#rules.subscribe, filter, names)
    if (rewritten === filter) return filter
    return rewritten !== undefined && isValidFilter(rewritten) && this.#fits(rewritten) ? rewritten : undefined
  }

  #fits(name: string): boolean {
    if (name === '' || Buffer.byteLength(name) > TOPIC_BYTES_MAX || name.split('/').length > this.#levelsMax) return false
    return !hasPrefix(name) && !isDelayedName(name)
  }
}

function apply(rules: FilterList<Rule>, name: string, names: ClientNames): string | undefined {
  for (const { regex, to } of rules.all(name)) {
    if (name.length > CHARACTERS_MAX) return undefined
    const groups = regex.match(name)
    if (groups !== undefined) return to.fill(names, groups)
  }
  return name
}
