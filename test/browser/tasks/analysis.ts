// A small analysis as on a researcher's laptop: a directory with a script and its data.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const samples = 'dose,response\n1,2\n1,4\n2,9\n2,11\n'

/** What both scripts write to means.csv. */
export const means = 'dose,response\n1,3\n2,10\n'

const python = `import csv, os, statistics
rows = list(csv.DictReader(open("data/samples.csv")))
means = {dose: statistics.mean(int(row["response"]) for row in rows if row["dose"] == dose) for dose in "12"}
open("means.csv", "w").write("dose,response\\n" + "".join(f"{dose},{mean}\\n" for dose, mean in means.items()))
bars = "".join(f'<rect x="{int(dose) * 60}" width="50" height="{mean * 10}"/>' for dose, mean in means.items())
open("plot.svg", "w").write(f'<svg xmlns="http://www.w3.org/2000/svg" width="240" height="120">{bars}</svg>')
print("computed on", os.uname().nodename)
`

const r = `samples <- read.csv("data/samples.csv")
write.csv(aggregate(response ~ dose, samples, mean), "means.csv", row.names = FALSE, quote = FALSE)
svg("plot.svg"); plot(samples); invisible(dev.off())
cat("computed on ", Sys.info()[["nodename"]], "\\n", sep = "")
`

/** Returns the directory. The script is in Python, or in R with GRIDNODE_TEST_R=1. */
export function writeAnalysis(parent: string): string {
  const directory = join(parent, 'study')
  mkdirSync(join(directory, 'data'), { recursive: true })
  writeFileSync(join(directory, 'data', 'samples.csv'), samples)
  const [name, script] = process.env['GRIDNODE_TEST_R'] ? ['means.R', r] : ['means.py', python]
  writeFileSync(join(directory, name), script)
  return directory
}
