// Tests the price list in the config: what its keys mean for other sites, and the message for each
// error.

import { parseConfig, type Config } from '../../../node/config/config.ts'
import { messageOf } from '../../../node/system/failure.ts'
import { closesAt, opensAt } from '../../../protocol/rules/jobs/hours.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the price list in the config')

const read = (text: string, zone = 'UTC'): Config =>
  parseConfig(
    `[site]\nname = "b.example"\ntime_zone = "${zone}"\n` +
      `[network]\nlisten = ["/ip4/127.0.0.1/tcp/7700"]\n${text}`,
    'gridnode.toml',
    { cores: 4, memoryBytes: 2 ** 32 },
  )

function fault(text: string, zone?: string): string {
  try {
    read(text, zone)
  } catch (error) {
    return messageOf(error)
      .split(/:\d+: /)
      .slice(1)
      .join('; ')
      .replaceAll(/\n */g, '')
  }
  return assert.fail('it was taken')
}

t('price rows keep their order from the file, and inherit unset values from [tariff]', () => {
  const { prices, tariff } = read(`
[queues]
utc_offset = "+01:00"
[tariff]
core_hour = "3 cr"
gpu_hour = "20 cr"
[price.night]
hours = ["Mon-Sun 20:00-07:00"]
core_hour = "1 cr"
gpu_hour = "12 cr"
[price.large]
homes = ["a.example"]
gpus = false
memory_min = "256GiB"
cores_min = 8
walltime_max = "2h"
load_factor_max = 1
`)
  assert.equal(tariff.gpuHour, 20_000_000n)
  const rest = { task: 0n, gib_hour: 0n }
  assert.equal(prices, {
    offset_minutes: 60,
    rows: [
      {
        name: 'night',
        hours: ['mon-sun 20:00-07:00'],
        ...rest,
        core_hour: 1_000_000n,
        gpu_hour: 12_000_000n,
        factor_permille_max: 2_000,
      },
      {
        name: 'large',
        homes: ['a.example'],
        gpus: 0,
        memory_mib_min: 262_144,
        cores_min: 8,
        walltime_seconds_max: 7_200,
        ...rest,
        core_hour: 3_000_000n,
        gpu_hour: 20_000_000n,
        factor_permille_max: 1_000,
      },
    ],
  })
  assert.equal(read('').prices, { offset_minutes: 0, rows: [] })
})

t("[guests] sets the hours and cores available to other sites' jobs, and is optional", () => {
  assert.equal(read('').guests, undefined)
  assert.equal(read('[guests]\nhours = ["sun 22:00-06:00"]\ncores = 64\n').guests, {
    hours: [{ from: 6 * 1_440 + 1_320, until: 7 * 1_440 + 360 }],
    offsetMinutes: 0,
    cores: 64,
  })
  assert.match(fault('[guests]\nhours = ["nights"]\n'), /^guests\.hours: expected days and hours/)
})

t('[rentals] limits are parsed, and rejected if the scheduler cannot reserve cores', () => {
  assert.equal(read('').rentals, undefined)
  const { rentals, prices } = read(
    '[rentals]\ncores = 64\nbooked_max = 500\n[price.all]\n[price.rent]\njob_type = "rentals"\n',
  )
  const times = { soonestSeconds: 600, aheadSeconds: 14 * 86_400 }
  assert.equal(rentals, { cores: 64, ...times, bookedCoreHoursMax: 500 })
  assert.equal(
    prices.rows.map(({ name }) => name),
    ['rent', 'all'],
  )
  assert.match(
    fault('[rentals]\nlead_time_max = "120d"\n'),
    /^rentals\.lead_time_max: .* to 90d, got "120d"$/,
  )
  assert.equal(
    fault('[rentals]\nlead_time_max = "5m"\n'),
    'rentals.lead_time_max: expected more than the minimum lead time (10m), got 5m',
  )
  assert.equal(
    fault('[price.rent]\njob_type = "rent"\n'),
    'price.rent.job_type: expected "rentals" or "interruptible", got "rent"',
  )
  assert.match(fault('[price.rent]\nnotice = "1m"\n'), /requires job_type = "interruptible"/)
  const on = (kind: string): string => `[scheduler]\nkind = "${kind}"\n[rentals]\ncores = 8\n`
  assert.equal(
    fault(on('lsf')),
    'rentals.cores: LSF makes no reservations here; name a queue in a price row with ' +
      'job_type = "rentals"',
  )
  assert.equal(
    read(`${on('lsf')}[price.rent]\njob_type = "rentals"\nqueue = "r"\n`).rentals?.cores,
    8,
  )
  assert.equal(fault(on('htcondor')), 'rentals.cores: HTCondor cannot rent out cores')
})

t('each error states the key, the expected value and the actual value', () => {
  const of = (line: string): string => fault(`[price.night]\n${line}\n`)
  assert.equal(
    of('hours = ["nights"]'),
    'price.night.hours: expected days and hours such as ' +
      '"mon-fri 18:00-08:00", "sat-sun" or "12:00-13:00", got "nights"',
  )
  assert.equal(of('homes = ["A"]'), 'price.night.homes: expected a site name, got "A"')
  assert.equal(
    of('core_hour = 3'),
    'price.night.core_hour: expected an amount such as "12.5 cr", at most ' +
      '9223372036854.775807 cr, got 3',
  )
  assert.match(of('core_hours = "3 cr"'), /^price\.night\.core_hours: unknown key; expected one /)
  assert.equal(
    of(`hours = [${'"mon",'.repeat(9)}]`),
    'price.night.hours: expected at most 8, got 9',
  )
  assert.equal(
    of(`homes = [${'"a.example",'.repeat(17)}]`),
    'price.night.homes: expected at most 16, got 17',
  )
  assert.equal(fault('[price]\nnight = 3\n'), 'price.night: expected a section [price.NAME], got 3')
  assert.equal(
    fault('[price.default]\n'),
    'price.default: this name is reserved for [tariff]; choose another',
  )
  assert.match(fault('[price.Night]\n'), /^price\.Night: expected a name of a-z, 0-9 and - that/)
  assert.equal(of('queue = "big"'), 'price.night.queue: the embedded executor has no queues')
  const slurm = read('[scheduler]\nkind = "slurm"\n[price.night]\nqueue = "big"\n')
  assert.equal(slurm.prices.rows[0]?.queue, 'big')
  const rows = (count: number, line: string): string =>
    Array.from({ length: count }, (_, at) => `[price.row-${at}]\n${line}\n`).join('')
  assert.equal(fault(rows(17, '')), 'price: 17 prices are defined, but the limit is 16')
  const homes = Array.from({ length: 16 }, (_, at) => `"site-${at}.example"`).join()
  assert.equal(
    fault(rows(16, `homes = [${homes}]`)),
    'price: the price list takes 6.2 KiB in an offer, ' +
      'but the limit is 4 KiB; use shorter names or fewer homes',
  )
})

t('a named time zone applies to prices, guests and queues, with its daylight saving', () => {
  const { prices, guests, queues } = read(
    '[queue.normal]\nhours = "sat,sun"\n[guests]\nhours = "mon-fri 8:00-18:00"\n' +
      '[price.night]\nhours = "sat,sun 20:00-7:00"\nwhole_walltime = true\n',
    'America/Los_Angeles',
  )
  assert.equal(prices.offset_changes?.slice(4, 6), [
    { at_ms: Date.UTC(2027, 2, 14, 10), offset_minutes: -420 },
    { at_ms: Date.UTC(2027, 10, 7, 9), offset_minutes: -480 },
  ])
  assert.equal(
    [prices.time_zone, prices.rows[0]?.hours, prices.rows[0]?.whole_walltime],
    ['America/Los_Angeles', ['sat 20:00-07:00', 'sun 20:00-07:00'], {}],
  )
  const friday = Date.UTC(2027, 2, 13, 3)
  assert.equal(opensAt(guests!.hours, friday, guests!), Date.UTC(2027, 2, 15, 15))
  assert.equal(
    closesAt(queues!.queues[0]!.hours, friday + 86_400_000, queues!),
    Date.UTC(2027, 2, 15, 7),
  )
})

t('utc_offset overrides the time zone, and invalid zones are rejected', () => {
  assert.equal(read('[queues]\nutc_offset = "-03:30"\n', 'Europe/Berlin').prices, {
    offset_minutes: -210,
    rows: [],
  })
  assert.equal(read('', 'Asia/Kathmandu').prices, {
    offset_minutes: 345,
    time_zone: 'Asia/Kathmandu',
    rows: [],
  })
  assert.match(fault('', 'Europe/Berln'), /expected a time zone name/)
  assert.match(
    fault('[queues]\nutc_offset = "Europe/Berlin"\n'),
    /use site\.time_zone for a zone name/,
  )
  assert.equal(
    fault('[price.night]\nwhole_walltime = true\n'),
    'price.night.whole_walltime: this key requires hours in the same section',
  )
})
