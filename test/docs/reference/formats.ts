// Generates docs/reference/formats.md: the fields of all data exchanged between sites, from their
// schemas and the comments in those schemas.

import * as messages from '../../../protocol/machine/model/messages.ts'
import * as dataList from '../../../protocol/rules/jobs/data/data-list.ts'
import * as dataNeeds from '../../../protocol/rules/jobs/data/data-needs.ts'
import * as jobData from '../../../protocol/rules/jobs/data/job-data.ts'
import * as metrics from '../../../protocol/rules/jobs/metrics/metrics-request.ts'
import * as taskMetrics from '../../../protocol/rules/jobs/metrics/task-metrics.ts'
import * as tickets from '../../../protocol/rules/jobs/data/tickets.ts'
import * as uploadReport from '../../../protocol/rules/jobs/data/upload-report.ts'
import * as uploads from '../../../protocol/rules/jobs/data/uploads.ts'
import * as attributes from '../../../protocol/rules/jobs/file-attributes.ts'
import * as job from '../../../protocol/rules/jobs/job.ts'
import * as manifest from '../../../protocol/rules/jobs/manifest.ts'
import * as needs from '../../../protocol/rules/jobs/needs.ts'
import * as request from '../../../protocol/rules/jobs/request.ts'
import * as run from '../../../protocol/rules/jobs/run.ts'
import * as unreturned from '../../../protocol/rules/jobs/unreturned.ts'
import * as constraints from '../../../protocol/rules/jobs/constraints.ts'
import * as membership from '../../../protocol/rules/ledger/membership.ts'
import { snapshotShapes } from '../../../protocol/rules/ledger/snapshot-records.ts'
import * as announce from '../../../protocol/rules/market/announce.ts'
import * as bid from '../../../protocol/rules/market/bid.ts'
import * as contract from '../../../protocol/rules/market/contract.ts'
import * as staged from '../../../protocol/rules/market/locality/staged.ts'
import * as offer from '../../../protocol/rules/market/offer.ts'
import * as prices from '../../../protocol/rules/market/prices.ts'
import * as siteData from '../../../protocol/rules/market/site-data.ts'
import { fieldComments } from './field-comments.ts'
import { code, page, table } from './markdown.ts'

const modules = {
  'protocol/machine/model/messages.ts': messages,
  'protocol/rules/jobs/data/data-list.ts': dataList,
  'protocol/rules/jobs/data/data-needs.ts': dataNeeds,
  'protocol/rules/jobs/data/job-data.ts': jobData,
  'protocol/rules/jobs/data/tickets.ts': tickets,
  'protocol/rules/jobs/metrics/metrics-request.ts': metrics,
  'protocol/rules/jobs/metrics/task-metrics.ts': taskMetrics,
  'protocol/rules/jobs/data/upload-report.ts': uploadReport,
  'protocol/rules/jobs/data/uploads.ts': uploads,
  'protocol/rules/jobs/file-attributes.ts': attributes,
  'protocol/rules/jobs/job.ts': job,
  'protocol/rules/jobs/manifest.ts': manifest,
  'protocol/rules/jobs/needs.ts': needs,
  'protocol/rules/jobs/request.ts': request,
  'protocol/rules/jobs/run.ts': run,
  'protocol/rules/jobs/unreturned.ts': unreturned,
  'protocol/rules/jobs/constraints.ts': constraints,
  'protocol/rules/ledger/membership.ts': membership,
  'protocol/rules/market/announce.ts': announce,
  'protocol/rules/market/bid.ts': bid,
  'protocol/rules/market/contract.ts': contract,
  'protocol/rules/market/locality/staged.ts': staged,
  'protocol/rules/market/offer.ts': offer,
  'protocol/rules/market/prices.ts': prices,
  'protocol/rules/market/site-data.ts': siteData,
}

/** The part of a shape that is printed. */
interface AnyShape {
  readonly takes?: string
  /** The fields of a record. */
  readonly fields?: Fields
  /** The element type of a list. */
  readonly item?: AnyShape
  /** The variants of a union. */
  readonly variants?: Readonly<Record<string, AnyShape>>
}
type Fields = Readonly<Record<string, AnyShape | { readonly optional: AnyShape }>>
/** Keyed by the path of a field within its record, such as `streams.join`. */
type Comments = ReadonlyMap<string, string>

/** The comments of each named record in the source, keyed by its fields object. */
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
  ...commentsOf.get(changes)!, ...commentsOf.get(constraints.constraintFields)!,
]))
// The fields of a source are spread into the entries of a data list.
const [sourceEntry] = Object.values((dataList.dataEntryShape as AnyShape).variants!)
commentsOf.set(sourceEntry!.fields!, new Map(
  [...fieldComments('protocol/rules/jobs/data/data-list.ts')]
    .map(([place, text]) => [place.replace('sourceFields.', ''), text])))

interface Place {
  /** The path prefix shown in the row, such as `chunks[].`. */
  readonly shown: string
  readonly comments: Comments
  /** The same prefix in the comment keys, such as `chunks.`. */
  readonly inComments: string
}

/** Returns a row for each field, followed by the rows of its nested records. */
function rowsOf(fields: Fields, { shown, comments, inComments }: Place): string[][] {
  const own = commentsOf.get(fields)
  return Object.entries(fields).flatMap(([name, field]) => {
    const isOptional = 'optional' in field
    const shape = isOptional ? field.optional : field
    const known = own ?? comments
    const place = own ? name : inComments + name
    const inner = shape.item ?? shape
    const rowsIn = ({ fields: within = {} }: AnyShape, form = ''): string[][] => rowsOf(within, {
      shown: `${shown}${name}${shape.item || form ? `[${form}]` : ''}.`, comments: known,
      inComments: `${place}.${form && `${form}.`}`,
    })
    return [
      [code(shown + name + (isOptional ? '?' : '')), takes(shape), cell(known.get(place) ?? '')],
      ...Object.entries(inner.variants ?? {}).flatMap(([form, record]) => rowsIn(record, form)),
      ...rowsIn(inner),
    ]
  })
}

function takes({ takes: words = 'a record', item, variants }: AnyShape): string {
  const kinds = Object.keys(item?.variants ?? variants ?? {})
  const text = kinds.length === 0 ? words : `${words} with \`kind\` ${kinds.join(' or ')}`
  return cell(text.replaceAll(`${Number.MAX_SAFE_INTEGER}`, '2^53 - 1'))
}

/** Escapes text that contains inline code for a table cell. */
function cell(text: string): string {
  return text.split(/(`[^`]*`)/).map((part, at) =>
    at % 2 === 1 ? part.replaceAll('|', '\\|') : part.replaceAll(/[|*<]/g, '\\$&')).join('')
}

function fieldsOf(shape: AnyShape): string {
  return tableOf(shape, { shown: '', comments: new Map(), inComments: '' })
}

function tableOf({ fields = {} }: AnyShape, place: Place): string {
  return table(['field', 'type', 'description'], rowsOf(fields, place))
}

/** Renders each variant of a union under its own heading. */
function forms({ variants = {} }: AnyShape): (string | false)[] {
  const comments = commentsOf.get(variants) ?? new Map<string, string>()
  return Object.entries(variants).flatMap(([kind, shape]) => [
    `### \`${kind}\``, comments.get(kind) ?? false,
    tableOf(shape, { shown: '', comments, inComments: `${kind}.` }),
  ])
}

/** Returns the rows for the snapshot tables. LEDGER describes them, so comments are omitted. */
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
    'This page is normative. It lists the fields and limits of all data exchanged between ' +
      'sites. `npm run docs` generates this page from the parsers. [PROTOCOL](../internals/protocol.md) defines ' +
      'the rules, and [LEDGER](../internals/ledger.md#fields) defines the ledger statements.',
    'All data is [canonical JSON](../internals/ledger.md#canonical-json). A field marked `?` is ' +
      'optional. `a[].b` is field b of each record in list a, and `a[c].b` is field b of the ' +
      'records of kind c. Patterns are regular expressions. Task numbers are written as ' +
      'canonical ranges, such as `1-16,20`. Unknown keys are rejected, except in offers and ' +
      'messages, where they are ignored.',
    '## Job', 'A note of kind `job`, signed by `key` under `<user>/gridnode/user`. Beside these fields, it has `format`, which is 2.',
    fieldsOf(job.jobDocumentShape),
    '## Offer', 'A note of kind `offer`, signed by the site\'s statement key.',
    fieldsOf(offer.offerShape),
    '## Call', "A note of kind `announce`, signed by the site's statement key.",
    fieldsOf(announce.announcementShape),
    '## Bid and refusal', "Notes of the following kinds, signed by the site's statement key.",
    ...forms(bid.bidResponseShape),
    '## Joining', 'The token is limited to 8 KiB.', fieldsOf(membership.joinTokenShape),
    'The joining site sends:', fieldsOf(membership.joinRequestShape),
    'The sponsor responds:', fieldsOf(membership.joinResponseShape),
    '## Messages',
    'A message is a single object with a `kind`, limited to 4 MiB. Unknown keys are also ' +
      'ignored in nested records, except in `document`, whose hash is recorded in the ledger. ' +
      'Notes are [signed notes](../internals/ledger.md#signed-notes) encoded as strings. Messages may be ' +
      'lost, duplicated or delayed: a receiver must handle any message at any time, and a site ' +
      'that waits for a response retries.',
    ...forms(messages.messageShape),
    '## Requests',
    'A note of kind `request`, signed by `key` under `<user>/gridnode/user`, at most 128 KiB. ' +
      '[PROTOCOL](../internals/protocol.md#requests) describes each verb.',
    fieldsOf(request.requestShape),
    '## Files', 'The root of a tree:', fieldsOf(manifest.rootShape),
    'The manifest:', fieldsOf(manifest.manifestShape),
    'The file `.gridnode-attributes`:', fieldsOf(attributes.attributesShape),
    '## Job data',
    'The data list, `.gridnode-data/list.json` in the input tree, at most 64 MiB. The key `data` ' +
      'of the [job](#job) summarizes it. `.gridnode-data/inherited.json` has the same format.',
    fieldsOf(dataList.dataListShape),
    'The uploaded outputs of a task, `.gridnode-data/uploaded.json` in its result tree:',
    fieldsOf(uploads.uploadListShape),
    '## Tickets',
    'A `request` from a host to a home: the line `gridnode/tickets`, followed by this record. ' +
      'The request and the response are each limited to 1 MB.',
    fieldsOf(tickets.ticketRequestShape),
    'The response is a record of one of the following kinds.',
    ...forms(tickets.ticketResponseShape),
    '## Task metrics',
    'A `request` from a home to a host: the line `gridnode/metrics`, followed by this record.',
    fieldsOf(metrics.metricsRequestShape),
    'The response is a record of one of the following kinds.',
    ...forms(metrics.metricsResponseShape),
    '## The book',
    'The records in [the book of a ledger](../internals/ledger.md#the-book), grouped by table.',
    table(['field', 'type'], bookRows()),
  ])
}
