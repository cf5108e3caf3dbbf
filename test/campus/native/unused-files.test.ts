// Plants markers in everything that a job does not use, and searches the other site for them.
// group: native-clusters

import { assert, suite } from '../../harness.ts'
import { fill, free } from '../placement/full-clusters.ts'
import { shellWait } from './batches.ts'
import { clustersCampus } from './campuses.ts'
import { isSettled, workAt } from './native-site.ts'

const t = suite('campus: files that a job does not use')

/** Each marker has two parts, so that no command contains it. A spool would compress a smaller file. */
const plant = (marker: string, path: string): string =>
  `mkdir -p $(dirname ${path}); { printf 'planted-%s\\n' ${marker}; seq 9999; } >${path}`
const unused = {
  offered: 'notes.txt',
  hidden: '.history/old',
  gitignored: 'raw/table.csv',
  similar: 'data/other.csv',
  restricted: 'diary.txt',
  closed: 'closed/plan.txt',
  ignored: 'local.cfg',
  secret: '.env',
  colleague: 'theirs.txt',
  above: '../tax.txt',
  home: '~/.settings',
}
const prepare = `${Object.entries(unused)
  .map(([marker, path]) => plant(marker, path))
  .join('\n')}
echo raw >.gitignore; echo '*.cfg' >~/.gridnodeignore; chmod 600 diary.txt; chmod 700 closed
commit() { git add -A "$@" && git -c user.name=a -c user.email=a@a.example commit -qm a; }
git init -q; ${plant('history', 'key')}; commit key; rm key; commit key
for name in named first second last; do ${plant('used-$name', 'data/$name.csv')}; done`
const hidden = (path: string): string => `"$(echo ${btoa(path)} | base64 -d)"`
const script = `#!/bin/sh
#SBATCH -t 2 --requeue
echo "at $GRIDNODE_SITE" >>ran
head -qn1 data/named.csv ${hidden('data/first.csv')} ${hidden('data/second.csv')} | wc -c >sum
git rev-parse HEAD >revision
ls -l data >/dev/null
head -n1 ${hidden('data/last.csv')} | wc -c >>sum
`

for (const [first, expected] of [
  ['slurm', ['used-named']],
  ['sge', ['used-first', 'used-last', 'used-named', 'used-second']],
] as const) {
  const who = first === 'sge' ? 'the site that runs a job' : 'a sibling that never starts'
  t(`[SUPPLY-1] [SUPPLY-3] ${who} has only what the job uses`, async (ctx) => {
    const campus = await clustersCampus()
    const [home, host, owner] = [campus.site('slurm'), campus.site('sge'), campus.newUser(ctx)]
    ctx.after(() => Promise.all(campus.sites.map(free)))
    await Promise.all(campus.sites.map(fill))
    const user = await workAt({ campus, owner }, 'slurm', 'work')
    await user.plain(`set -e; ${prepare}`)
    await home
      .user('root')
      .run(`cd ~${owner}/work; chown bob:${owner} theirs.txt; chmod 640 theirs.txt`)
    user.write('job.sh', script)
    const job = await user.run(`DB_PW=planted-$(echo variable) sbatch --parsable job.sh`)
    await host.user('bob').run(shellWait(`qstat -u '*' | grep -q gridjob`))
    // A loose object is compressed, so its bytes are sought by their digest.
    const object = await user.plain(
      `sha256sum <.git/objects/$(git rev-parse HEAD~:key | sed 's,..,&/,') | cut -c-64`,
    )
    const found = async () => {
      const { out } = await host.user('root')
        .attempt(`cd /; set -- srv shared scratch local tmp var/spool
        LC_ALL=C grep -rhaoE 'planted-[a-z-]+' "$@" | cut -d- -f2-
        find "$@" -name '*${object.slice(8)}*' -printf 'history\\n'
        find "$@" -path '*/.git/objects/*' -type f -size +0 -exec sha256sum {} + | grep -o ${object}`)
      return [...new Set(out.split('\n').filter(Boolean))].toSorted()
    }
    assert.equal(await found(), ['used-named'])
    await free(campus.site(first))
    const { state, sites, note } = await user.until(job, isSettled)
    assert.equal([state, sites], ['done', [`${first}.example`]], note)
    assert.equal(await found(), expected)
    await user.waitFor('[ -z "$(squeue -h --me)" ]')
    assert.equal(['ran', 'sum', 'revision'].map(user.read), [
      `at ${first === 'sge' ? 'sge.example' : ''}\n`,
      '58\n18\n',
      `${await user.plain('git rev-parse HEAD')}\n`,
    ])
  })
}
