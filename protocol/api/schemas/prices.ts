// Schemas of the stable responses about the capacity and prices of sites.

import type { PriceTerms } from '../../accounting/price-list.ts'
import type { OffsetChange } from '../../rules/jobs/hours.ts'
import {
  amount,
  anyOf,
  boolean,
  code,
  flag,
  integer,
  list,
  map,
  matching,
  named,
  object,
  optional,
  string,
} from './schema.ts'

const terms = {
  for: optional(
    string('`rentals` or `interruptible`: matches only such jobs. All jobs if absent.'),
  ),
  noticeSeconds: optional(integer('With `interruptible`: the time between SIGTERM and SIGKILL.')),
  homes: list(string(), 'The homes whose tasks the row matches. Empty means all.'),
  gpus: optional(boolean('Matches only tasks with GPUs, or only tasks without; both if absent.')),
  gpuModel: optional(string('Matches only tasks that request this GPU model.')),
  memoryMibMin: optional(integer()),
  memoryMibMax: optional(integer()),
  coresMin: optional(integer()),
  coresMax: optional(integer()),
  bytesMin: optional(integer("Minimum size of a job's inputs, divided by its number of tasks.")),
  walltimeSecondsMax: optional(integer()),
  wholeWalltime: optional(boolean("Matches only tasks that fit entirely in the row's hours.")),
}
matching<PriceTerms>()(object(terms))

export const priceRow = named(
  'PriceRow',
  object({
    name: string(),
    hours: list(string(), 'When the row applies, such as `mon-fri 18:00-08:00`. Empty: always.'),
    ...terms,
    task: amount(),
    coreHour: amount(),
    gibHour: amount(),
    gpuHour: amount(),
    factorPermilleMax: integer('Price factor at full load, in thousandths.'),
  }),
)

const offsetChange = matching<OffsetChange>()(
  object({ at_ms: integer(), offset_minutes: integer() }),
)

const rentals = optional(
  object(
    {
      cores: integer('Of all rentals together, at any time.'),
      soonestSeconds: integer('Minimum time between the booking and the start.'),
      aheadSeconds: integer('Maximum time between the booking and the start.'),
      bookedCoreHoursMax: optional(integer('How much one site may have booked ahead.')),
    },
    'Absent at a site that offers no rentals.',
  ),
)

export const pricesResponse = named(
  'PriceList',
  object({
    site: string(),
    own: boolean(),
    epochMs: integer(),
    offsetMinutes: optional(integer('Current offset east of UTC. Absent without a price list.')),
    timeZone: optional(string('Such as `Europe/Berlin`. Absent if the offset is fixed.')),
    offsetChanges: optional(list(offsetChange, 'Upcoming changes of the offset.')),
    now: object(
      {
        row: string(),
        coreHour: amount(),
        askedCoreHour: amount('`coreHour` multiplied by the load factor.'),
        factorPermille: integer(),
        factorByProgram: flag("The factor was set by the site's pricing program, not by its load."),
      },
      "Current price for a small task from this site. In this site's own list, for a guest task.",
    ),
    guests: optional(
      object(
        { fromEpochMs: integer(), untilEpochMs: optional(integer()), cores: optional(integer()) },
        'The current or next period in which guest jobs may run there, and their core limit.',
      ),
    ),
    rentals,
    reasons: optional(
      list(string(), 'Only for this site: why its scheduler provides less than configured.'),
    ),
    rows: list(priceRow, 'The first matching row applies. The last row is the fallback.'),
  }),
)

export const offerRow = named(
  'Offer',
  object({
    site: string(),
    own: boolean(),
    up: boolean(),
    frozen: flag('There is evidence that the site misbehaved, so it is not invited to bid.'),
    coresTotal: integer(),
    coresFree: integer(),
    memoryMibTotal: integer(),
    memoryMibFree: integer(),
    gpusTotal: optional(integer('Absent at a site without GPUs.')),
    gpusFree: optional(integer()),
    licences: optional(list(object({ name: string(), count: integer() }), 'Software licenses.')),
    tasksQueued: integer(),
    contended: flag('Jobs wait at a site with other workloads, which may get its free cores.'),
    tasksRunning: integer(),
    coresPerTaskMax: integer(),
    memoryMibPerTaskMax: integer(),
    resultsMibMax: optional(integer('Limit for the results of one task.')),
    walltimeSecondsMax: integer(),
    guestsFromEpochMs: optional(integer('When guest jobs may next run. Absent while they may.')),
    rentals,
    largest: optional(
      list(
        object({ cores: integer(), memoryMib: integer(), walltimeSeconds: integer() }),
        'The largest resource combinations for one task. Absent if all maxima can be combined.',
      ),
    ),
    speedPermille: integer(),
    rateTask: amount(),
    rateCoreHour: amount(),
    rateGibHour: amount(),
    rateGpuHour: optional(amount('Absent without a price list, as is `prices`.')),
    factorPermille: integer('Current factor on the rates, in thousandths. It rises with the load.'),
    askedCoreHour: amount(
      "Current price there for a small task from this site. In this site's own row, the price " +
        'for other sites.',
    ),
    prices: optional(list(priceRow)),
    data: optional(
      object(
        {
          origins: list(string(), '`public` is HTTPS on port 443 at public addresses.'),
          datasets: list(object({ name: string(), version: string('Empty if there is none.') })),
          cacheBytesMax: integer(),
          images: code(
            ['none', 'cpu', 'gpu'],
            'The tasks that can have an image: none, those without GPUs (`cpu`), or all (`gpu`).',
          ),
        },
        'Absent at a site that cannot stage remote inputs.',
      ),
    ),
    scheduler: string(),
    attributes: map(anyOf(string(), integer())),
    modules: optional(
      list(string('An environment module. The list is absent if it is unknown or exceeds 100.')),
    ),
    sequence: integer(),
    expiresInSeconds: integer(),
    reasons: optional(
      list(string(), 'Only for this site: why its scheduler provides less than configured.'),
    ),
  }),
)
