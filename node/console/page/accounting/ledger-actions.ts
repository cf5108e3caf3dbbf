// What an administrator can say on the ledger with a button: the commands that the node names for
// something open, and those about a whole account.

import { parseCredits } from '../../../../protocol/base/units.ts'
import type { LedgerSummary, OpenRow } from '../../../http/api/ledger.ts'
import { credits, hundredths } from '../shared/format.ts'

export interface Field {
  readonly name: string
  readonly label: string
  readonly value?: string
  readonly kind: 'credits' | 'text' | 'lines' | readonly (readonly [value: string, text: string])[]
}

/** The values of its fields; amounts are microcredits. */
type Given = Readonly<Record<string, string>>

export interface LedgerOrder {
  /** On the button; it ends in `…` when there is something to fill in. */
  readonly title: string
  readonly fields: readonly Field[]
  /** Above the fields: what it is about. */
  readonly heading?: string
  /** What it comes to, before it is said. */
  readonly short?: string
  /** As `POST v1/ledger/word` takes it, or `v1/credit`. */
  body(given: Given): { readonly verb: string } & Given
}

const amountField = (name: string, label: string, amount: bigint | string): Field => ({
  name,
  label,
  value: credits(String(amount)),
  kind: 'credits',
})

export const isBeyondReports = ({ asks, reported = asks }: OpenRow): boolean =>
  BigInt(asks) > BigInt(reported)

/** @param todo such as `accept 0eb3fcf7a1b2c3d4`; undefined: there is no button for it */
export function orderFor(row: OpenRow, todo: string): LedgerOrder | undefined {
  const [verb, first = '', second = ''] = todo.split(' ')
  const [hold, way] = first.startsWith('--') ? [second, first] : [first, second]
  const { site, asks, accepted, reported = accepted, amount } = row
  const most = BigInt(asks) - BigInt(accepted)
  switch (`${verb} ${way}`.trim()) {
    case 'accept':
      return {
        title: `Accept ${hundredths(asks)} cr`,
        fields: [],
        short: `You will accept ${hundredths(asks)} cr.${
          !isBeyondReports(row)
            ? ''
            : ` ${site} has reported work for only ${hundredths(reported)} cr.`
        }`,
        body: () => ({ verb: 'accept', hold, amount: asks }),
      }
    case 'dispute --contest': {
      const beyond = BigInt(asks) - BigInt(reported)
      return {
        title: 'Dispute…',
        heading: `Dispute the claim of ${site} of ${hundredths(asks)} cr, hold ${hold.slice(0, 8)}`,
        fields: [
          amountField(
            'contested',
            'credits that this site does not owe',
            beyond > 0n && beyond < most ? beyond : most,
          ),
          { name: 'reason', label: 'why, for both ledgers', kind: 'text' },
        ],
        body: (given) => ({ verb: 'dispute', hold, doc: '', ...given }),
      }
    }
    case 'resolve --offer':
      return {
        title: 'Offer an amount…',
        fields: [amountField('amount', 'credits for which it would be over', reported)],
        body: (given) => ({ verb: 'offer', hold, ...given }),
      }
    case 'resolve --agree':
      return {
        title:
          row.kind === 'proposal' ? `Agree to ${hundredths(amount)} cr` : 'Agree to their offer',
        fields: [],
        body: () => ({ verb: 'agree', hold }),
      }
    case 'resolve --clause':
      return {
        title: 'Call for the contract’s clause',
        fields: [],
        body: () => ({ verb: 'clause', hold }),
      }
    case 'resolve --ruling':
      return {
        title: 'Bring a ruling…',
        fields: [{ name: 'note', label: 'the text that the arbiter has signed', kind: 'lines' }],
        body: (given) => ({ verb: 'ruling', hold, ...given }),
      }
    case 'settle --agree':
      return {
        title: `Agree: ${hundredths(amount)} cr was paid`,
        fields: [],
        body: () => ({ verb: 'settle_agree', settle: hold }),
      }
    default:
      return verb !== 'forgive'
        ? undefined
        : {
            title: 'Ask for less…',
            fields: [amountField('amount', 'credits that this site gives up', most)],
            body: (given) => ({ verb: 'forgive_claim', hold, ...given }),
          }
  }
}

type Pair = LedgerSummary['pairs'][number]

/** About the account with a site, whatever is open. */
export function accountOrders({ site, balance, theyOweLimit }: Pair): readonly LedgerOrder[] {
  const owed = BigInt(balance)
  const reference: Field = {
    name: 'reference',
    label: 'its name in your books, such as a bank’s number; used once',
    kind: 'text',
  }
  const owedText = owed < 0n ? -owed : owed
  return [
    {
      title: 'Settle…',
      fields: [
        {
          name: 'payer',
          label: 'who has paid, outside of gridnode',
          kind:
            owed > 0n
              ? [
                  ['them', site],
                  ['us', 'this site'],
                ]
              : [
                  ['us', 'this site'],
                  ['them', site],
                ],
        },
        amountField('amount', 'credits', owedText),
        reference,
      ],
      body: (given) => ({ verb: 'settle', site, ...given }),
    },
    {
      title: 'Change its credit…',
      fields: [amountField('limit', `credits that ${site} may owe this site`, theyOweLimit)],
      body: (given) => ({ verb: 'credit', site, ...given }),
    },
    ...(owed > 0n
      ? [
          {
            title: 'Forgive…',
            fields: [
              amountField(
                'amount',
                `credits of ${credits(balance)} that ${site} need not pay`,
                owed,
              ),
              reference,
            ],
            body: (given: Given) => ({ verb: 'forgive_balance', site, ...given }),
          },
        ]
      : []),
  ]
}

/** Undefined: all is filled in. Else which field is not, and what it expects. */
export function readFields(
  fields: readonly Field[],
  typed: Given,
): { readonly given: Given; readonly wrong?: string } {
  const given: Record<string, string> = {}
  for (const { name, label, kind } of fields) {
    const text = (typed[name] ?? '').trim()
    const amount = kind === 'credits' ? parseCredits(text) : undefined
    if (kind === 'credits' && amount === undefined) {
      return { given, wrong: `${label}: expected credits such as 100 or 0.5` }
    }
    if (text === '') return { given, wrong: `${label}: expected some words` }
    // A signed text is taken letter by letter.
    given[name] = amount === undefined ? (kind === 'lines' ? typed[name]! : text) : String(amount)
  }
  return { given }
}
