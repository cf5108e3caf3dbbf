// Projects and mail at a site with real accounts. The mail program only writes to a file.
// group: campus-services

import { assert, eventually, suite } from '../harness.ts'
import { decodedMail } from '../node/notify/decoded-mail.ts'
import { overlapping } from '../overlap.ts'
import { servicesCampus } from './groups.ts'
import { setTemporarily, type SharedCampus } from './shared.ts'
import type { CampusSite, User } from './site.ts'

const t = suite('campus: projects and mail notifications')
const together = overlapping(t, 4)
let campus: SharedCampus
let home: CampusSite
let user: User

t.before(async (ctx) => {
  campus = await servicesCampus()
  home = campus.site('embedded')
  user = home.user(campus.newUser(ctx))
  home
    .user('root')
    .write('/opt/mail', '#!/bin/sh\nprintf "%s\\n" "$(echo "args: $*"; cat)" >>/tmp/mails\n')
  await setTemporarily(ctx, home, {
    'notify.mail': '"/opt/mail"',
    'notify.mail_domains': '["uni.example"]',
    'project.TG-ABC123.people': `["${user.name}"]`,
    'project.TG-ABC123.gets': '"500 cr a month"',
  })
  user.write('work/job.sh', '#!/bin/sh\nsleep 2\n')
})

const batch = () => ({ cwd: 'work', compat: 'slurm', host: campus.site('slurm') }) as const

async function mailWith(subject: RegExp): Promise<string> {
  const root = home.user('root')
  const find = () =>
    (root.exists('/tmp/mails') ? root.read('/tmp/mails') : '')
      .split(/^(?=args: )/m)
      .map(decodedMail)
      .find((mail) => subject.test(mail))
  await eventually(() => find() !== undefined, { what: `a mail matches ${subject}` })
  return find()!
}

together(
  'a project is charged regardless of letter case, and only its members can use it',
  async () => {
    await Promise.all([
      user.run('sbatch -W -t 1 -A TG-ABC123 job.sh', batch()),
      user.run('gridnode submit -w --place remote -t 1m --project Tg-Abc123 work/job.sh'),
    ])
    const admin = home.user('gridnode')
    const report = JSON.parse(await admin.run('gridnode billing report --by project --json')) as {
      rows: { of: string[]; tasks: number }[]
    }
    assert.equal(
      report.rows.filter(({ of }) => /abc/i.test(of.join())).map(({ of, tasks }) => [of, tasks]),
      [[['TG-ABC123'], 2]],
    )
    assert.match(
      await admin.run('gridnode billing project tg-abc123'),
      new RegExp(`^${user.name} `, 'm'),
    )
    assert.match(await user.run('gridnode status --project TG-ABC123'), /job\.sh[^]*job\.sh/)
    const refused = await home.user('bob').attempt('gridnode submit --project tg-Abc123 -- true')
    assert.equal(refused.code, 1)
    assert.match(refused.err, 'bob is not a member of project TG-ABC123')
  },
)

together(
  'submission warns of a mistyped project and of an address outside the allowed mail domains',
  async () => {
    const { code, err } = await user.attempt(
      'sbatch -H -J held -A tg-abc132 --mail-type=END ' +
        '--mail-user=ada@uni.example,ada@cs.uni.example job.sh',
      batch(),
    )
    assert.equal(code, 0)
    assert.match(err, /tg-abc132 is not a project of this site.*did you mean TG-ABC123\?/)
    assert.match(
      err,
      /no mail is sent to ada@cs\.uni\.example: .* only to addresses in uni\.example/,
    )
    const altered = await user.attempt(
      'gridnode job alter --name held --notify-to ada@home.example',
    )
    assert.equal(altered.code, 0)
    assert.match(altered.err, 'no mail is sent to ada@home.example')
  },
)

together(
  "the failure of a job's dependency is mailed to every address in --mail-user",
  async () => {
    await user.run(
      'first=$(sbatch --parsable -t 1 --wrap false) && sbatch -J second ' +
        '-d afterok:$first --mail-type=FAIL,INVALID_DEPEND --mail-user=a@uni.example,b@uni.example ' +
        'job.sh',
      { cwd: 'work', compat: 'slurm', host: home },
    )
    const mail = await mailWith(/Subject: .* second \w+: failed \(/)
    assert.match(mail, /^args: -i a@uni\.example b@uni\.example\n/)
  },
)

together(
  'mail reports a task that nears or reaches its time limit, or exceeds its memory limit',
  async () => {
    user.write('slow.sh', '#!/bin/sh\n#SBATCH --mail-type=TIME_LIMIT,TIME_LIMIT_50\nsleep 3000\n')
    user.write(
      'large.sh',
      "#!/bin/sh\nexec python3 -c \"x = b'a' * 2**28; " + 'import time; time.sleep(3000)"\n',
    )
    await user.run(
      'gridnode submit --place home -t 15s slow.sh && ' +
        'gridnode submit --place home --memory 64MiB --notify fail large.sh',
    )
    assert.match(
      await mailWith(/Subject: .* large\.sh /),
      /\nTask 0 failed: .*memory limit exceeded.* Request more memory\.\n/,
    )
    await mailWith(/slow\.sh \w+: a task reached 50% of its time limit/)
    await mailWith(/slow\.sh \w+: a task reached its time limit/)
  },
)
