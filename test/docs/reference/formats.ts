// docs/reference/formats.md: the fields of all that travels between sites, from the shapes that
// read them and the comments beside these.

import * as messages from '../../../protocol/machine/model/messages.ts'
import * as attributes from '../../../protocol/rules/jobs/file-attributes.ts'
import * as job from '../../../protocol/rules/jobs/job.ts'
import * as manifest from '../../../protocol/rules/jobs/manifest.ts'
import * as needs from '../../../protocol/rules/jobs/needs.ts'
import * as request from '../../../protocol/rules/jobs/request.ts'
import * as run from '../../../protocol/rules/jobs/run.ts'
import * as unreturned from '../../../protocol/rules/jobs/unreturned.ts'
import * as wishes from '../../../protocol/rules/jobs/constraints.ts'
import * as membership from '../../../protocol/rules/ledger/membership.ts'
import { snapshotShapes } from '../../../protocol/rules/ledger/snapshot.ts'
import * as announce from '../../../protocol/rules/market/announce.ts'
import * as bid from '../../../protocol/rules/market/bid.ts'
import * as contract from '../../../protocol/rules/market/contract.ts'
import * as offer from '../../../protocol/rules/market/offer.ts'
import * as prices from '../../../protocol/rules/market/prices.ts'
import { fieldComments } from './field-comments.ts'
import { code, page, table } from './markdown.ts'

const modules = {
  'protocol/machine/model/messages.ts': messages,
  'protocol/rules/jobs/file-attributes.ts': attributes,
  'protocol/rules/jobs/job.ts': job,
  'protocol/rules/jobs/manifest.ts': manifest,
  'protocol/rules/jobs/needs.ts': needs,
  'protocol/rules/jobs/request.ts': request,
  'protocol/rules/jobs/run.ts': run,
  'protocol/rules/jobs/unreturned.ts': unreturned,
  'protocol/rules/jobs/constraints.ts': wishes,
  'protocol/rules/ledger/membership.ts': membership,
  'protocol/rules/market/announce.ts': announce,
  'protocol/rules/market/bid.ts': bid,
  'protocol/rules/market/contract.ts': contract,
  'protocol/rules/market/offer.ts': offer,
  'protocol/rules/market/prices.ts': prices,
}

/** The part of a shape that is printed. */
interface AnyShape {
  readonly takes?: string
  /** Of a record. */
  readonly fields?: Fields
  /** Of a list. */
  readonly item?: AnyShape
  /** Of a record that has several forms. */
  readonly variants?: Readonly<Record<string, AnyShape>>
}
type Fields = Readonly<Record<string, AnyShape | { readonly optional: AnyShape }>>
/** By the place of a field within its record, such as `streams.join`. */
type Comments = ReadonlyMap<string, string>

/** The comments of each record that has a name in the sources, by its fields. */
const commentsOf = new Map<object, Comments>()
for (const [path, exported] of Object.entries(modules)) {
  const found = fieldComments(path)
  for (const [name, value] of Object.entries<unknown>(exported)) {
    if (typeof value !== 'object' || value === null) continue
    const { fields, variants } = value as Partial<AnyShape>
    const own = [...found].filter(([place]) => place.startsWith(`${name}.`))
    if (own.length === 0) continue
    commentsOf.set(variants ?? fields ?? value, new Map(own.map(([place, text]) =>
      [place.slice(name.length + 1), text])))
  }
}
const changes = request.changeShape.fields
commentsOf.set(changes, new Map([
  ...commentsOf.get(changes)!, ...commentsOf.get(wishes.constraintFields)!,
]))

interface Place {
  /** As the row names it, such as `chunks[].`. */
  readonly shown: string
  readonly comments: Comments
  /** The same among the comments, such as `chunks.`. */
  readonly inComments: string
}

/** A row for each field, and below it those of the records in it. */
function rowsOf(fields: Fields, { shown, comments, inComments }: Place): string[][] {
  const own = commentsOf.get(fields)
  return Object.entries(fields).flatMap(([name, field]) => {
    const isOptional = 'optional' in field
    const shape = isOptional ? field.optional : field
    const known = own ?? comments
    const place = own ? name : inComments + name
    const inner = shape.item ?? shape
    const rowsIn = ({ fields: within = {} }: AnyShape, form = ''): string[][] => rowsOf(within, {
      shown: `${shown}${name}${shape.item ? `[${form}]` : ''}.`, comments: known,
      inComments: `${place}.${form && `${form}.`}`,
    })
    return [
      [code(shown + name + (isOptional ? '?' : '')), takes(shape), cell(known.get(place) ?? '')],
      ...Object.entries(inner.variants ?? {}).flatMap(([form, record]) => rowsIn(record, form)),
      ...rowsIn(inner),
    ]
  })
}

function takes({ takes: words = 'a record', item }: AnyShape): string {
  const kinds = Object.keys(item?.variants ?? {})
  const told = kinds.length === 0 ? words : `${words} of the \`kind\` ${kinds.join(' or ')}`
  return cell(told.replaceAll(`${Number.MAX_SAFE_INTEGER}`, '2^53 - 1'))
}

/** Text with code in it, within a table. */
function cell(text: string): string {
  return text.split(/(`[^`]*`)/).map((part, at) =>
    at % 2 === 1 ? part.replaceAll('|', '\\|') : part.replaceAll(/[|*<]/g, '\\$&')).join('')
}

function fieldsOf(shape: AnyShape): string {
  return tableOf(shape, { shown: '', comments: new Map(), inComments: '' })
}

function tableOf({ fields = {} }: AnyShape, place: Place): string {
  return table(['field', 'is', 'means'], rowsOf(fields, place))
}

/** The forms of a union, each under a heading. */
function forms({ variants = {} }: AnyShape): (string | false)[] {
  const comments = commentsOf.get(variants) ?? new Map<string, string>()
  return Object.entries(variants).flatMap(([kind, shape]) => [
    `### \`${kind}\``, comments.get(kind) ?? false,
    tableOf(shape, { shown: '', comments, inComments: `${kind}.` }),
  ])
}

/** Records of the tables in a snapshot, without comments: LEDGER explains them. */
function bookRows(): string[][] {
  const place = { comments: new Map<string, string>(), inComments: '' }
  return [...snapshotShapes].flatMap(([name, described]) => {
    const { fields = {}, variants = {} } = described as AnyShape
    return [
      ...rowsOf(fields, { ...place, shown: `${name}.` }),
      ...Object.entries(variants).flatMap(([kind, shape]) =>
        rowsOf(shape.fields ?? {}, { ...place, shown: `${name}[${kind}].` })),
    ].map(([field = '', is = '']) => [field, is])
  })
}

export function formatsPage(): string {
  return page([
    '# Formats',
    'This page is normative: the fields of all that travels between sites, with their bounds. ' +
      '`npm run docs` makes it from the code that reads them. The rules are in ' +
      '[PROTOCOL](../PROTOCOL.md). [LEDGER](../LEDGER.md#fields) has the statements of the ledger.',
    'Everything is [canonical JSON](../LEDGER.md#canonical-json). A field with a `?` may be ' +
      'absent. `a[].b` is the field b of each record in the list a, `a[c].b` of those of the ' +
      'kind c. Patterns are regular expressions. Task numbers stand in canonical ranges such as ' +
      '`1-16,20`. Unknown keys are refused, but in offers and messages they are passed over.',
    '## Job', 'A note of kind `job`, signed by `key` under `<user>/gridnode/user`.',
    fieldsOf(job.jobDocumentShape),
    '## Offer', 'A note of kind `offer`, signed by the site\'s statement key.',
    fieldsOf(offer.offerShape),
    '## Call', 'A note of kind `announce`, signed likewise.', fieldsOf(announce.announcementShape),
    '## Bid and refusal', 'Notes of these kinds, signed likewise.', ...forms(bid.bidResponseShape),
    '## Joining', 'The token has at most 8 KiB.', fieldsOf(membership.joinTokenShape),
    'The newcomer sends:', fieldsOf(membership.joinRequestShape),
    'The sponsor answers:', fieldsOf(membership.joinResponseShape),
    '## Messages',
    'A message is one object with its `kind`, of at most 4 MiB. Unknown keys are passed over in ' +
      'its records, too; not in `document`, whose hash is on the ledger. Notes are ' +
      '[signed notes](../LEDGER.md#signed-notes) as texts. Messages may be lost, doubled or ' +
      'late: a receiver can take each one at any time, and each wait has a retry.',
    ...forms(messages.messageShape),
    '## Requests',
    'A note of kind `request`, signed by `key` under `<user>/gridnode/user`, at most 128 KiB. ' +
      'What each verb does is in [PROTOCOL](../PROTOCOL.md#requests).',
    fieldsOf(request.requestShape),
    '## Files', 'The root of a tree:', fieldsOf(manifest.rootShape),
    'The manifest:', fieldsOf(manifest.manifestShape),
    'The file `.gridnode-attributes`:', fieldsOf(attributes.attributesShape),
    '## The book',
    'The records in [the book of a ledger](../LEDGER.md#the-book), by their tables.',
    table(['field', 'is'], bookRows()),
  ])
}
