// SPDX-License-Identifier: Apache-2.0
// Divides each repayment equally among the open debts, so a small debt ends soon however large the others are. As in fair queueing, one
// level rises for all debts, and each stores the level at which it ends. Opening or ending a debt takes logarithmic time.
import { Heap } from '#base/collection/heap'

/** Only the ledger writes the fields. */
export class Debt {
  isOpen = false
  endLevel = 0
}

export class DebtLedger {
  /** The number of open debts. */
  size = 0
  #level = 0
  /** An entry's level is too low if its debt has grown since. Debts with equal levels end together, so their order has no effect. */
  readonly #ends = new Heap<{ readonly debt: Debt; readonly level: number }>((a, b) => a.level < b.level)

  amountOf(debt: Debt): number {
    return debt.isOpen ? debt.endLevel - this.#level : 0
  }

  add(debt: Debt, amount: number): void {
    debt.endLevel = (debt.isOpen ? debt.endLevel : this.#level) + amount
    if (debt.isOpen) return
    debt.isOpen = true
    this.size++
    this.#ends.push({ debt, level: debt.endLevel })
  }

  transfer(from: Debt, to: Debt): void {
    if (!from.isOpen) return
    this.add(to, this.amountOf(from))
    this.#close(from)
  }

  repay(amount: number): void {
    let left = amount
    for (let next = this.#ends.peek(); next !== undefined; next = this.#ends.peek()) {
      const { debt, level } = next
      const cost = (level - this.#level) * this.size
      if (cost > left) {
        this.#level += left / this.size
        return
      }
      left -= cost
      this.#level = level
      this.#ends.pop()
      if (debt.isOpen && debt.endLevel > level) this.#ends.push({ debt, level: debt.endLevel })
      else if (debt.isOpen) this.#close(debt)
    }
    this.#level = 0
  }

  #close(debt: Debt): void {
    debt.isOpen = false
    this.size--
  }
}
