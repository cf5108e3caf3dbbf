// Fuzzes the scan of job scripts, which accepts any text and reports only normalized paths.

import { resolve } from 'node:path'
import { localFiles } from '../../cli/submit/local-files.ts'
import { shaped } from '../../protocol/base/shape.ts'
import { jobFactFields } from '../../protocol/rules/jobs/job-facts.ts'
import { factsWithoutFiles } from '../../protocol/scripts/script-facts.ts'
import { scanJob } from '../../protocol/scripts/shell/scan-job.ts'
import { requireThat } from './require-that.ts'
import type { Target } from './target.ts'

const directory = '/nonexistent/ada/job'

export const scanTarget: Target = {
  name: 'the scan of job scripts',
  cost: 30,
  seeds: () => [
    'A=(a "b c" {1..3}); for x in "${A[@]}"; do cp ~/${x%.*}/*.[ch] "$(dirname $1)" >>log; done\n',
    'f() { local d=${1:-`pwd`}; cd $d/..; }\nif [[ $n =~ ^(a|b)$ ]]; then f /a; else f; fi\n',
    'while getopts a:b o; do case $o in a|b) X=${OPTARG//a/b};; *) ((n++));; esac; done <in\n',
    'cat >run.sh <<-EOF\n\tsrun -n $((N+1)) env A=/b tool --out=$HOME/o\n\tEOF\neval "ls a"\n',
    "echo a,b | awk -F, '{print $2}' | xargs -I{} sh -c 'tar cf {}.tar {}'; parallel x {.} ::: a\n",
    '#!/bin/csh\nsetenv A ~/b\nforeach f ( a b )\nif ( -e $f:r ) tool $A/$f\nend\n',
    "python - <<EOF\nimport a.b\nd = Path.home() / f'{x}.h5'\nopen(os.path.join(d, '../e'), 'w')\nEOF\n",
    'tool <<EOF\nout: ${HOME}/a\nlist = [a.txt, "../b c"]\nEOF\n',
    '[ -f t ] || echo h >t; echo >>t; rm -r d/*; ml a || exit; awk \'{ print >> "d/a" $1 }\'\n',
    '; >> "a${#64976}/b${#64977}"; test -e "t" || > "t"',
    '# properties = {"input": ["a"], "output": ["b"]}\npython -m snakemake --wait-for-files a\n',
  ],
  check(script) {
    const env = { HOME: '/nonexistent/ada', PATH: '/usr/bin' }
    const scan = scanJob({
      script,
      args: ['-a', 'b'],
      directory,
      env,
      files: localFiles(() => false),
    })
    const { redirections } = factsWithoutFiles({ script, args: [], options: {}, env })
    const field = jobFactFields.redirections.optional
    requireThat(shaped(field, redirections).ok, 'a job can state the redirections')
    for (const { path, line } of scan.paths) {
      requireThat(path === resolve(path) && line >= 1, `a normalized path and a line: ${path}`)
      requireThat(!/[\0\uFDD0-\uFDD5]/.test(path), `a path without unknown parts: ${path}`)
    }
  },
}
