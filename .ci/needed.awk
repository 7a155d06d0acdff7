# awk -f needed.awk ROOTS ALL: reads two outputs of `git ls-files --stage`, and prints the roots and what they need, in the order
# of ALL. It runs before the dependencies are installed, so it cannot ask a bundler; test/ci/inputs.test.ts compares it with one.
#
# A TypeScript file needs, apart from its comments and its imports of types:
# - each file whose path it quotes, relative to its folder or to the repository, except test files;
# - outside src/, the files in other languages in its folder, and each Markdown page whose name it has;
# - outside src/, test/fixtures if it has the word "fixtures".
BEGIN { FS = "\t" }
NR == FNR { roots[NR] = $2; next }
{
  order[++tracked] = $2
  entry[$2] = $0
  folder = folder_of($2)
  if ($2 ~ /\.md$/) add_to_group(substr($2, length(folder) + 1), $2)
  else if ($2 ~ /^test\/fixtures\//) add_to_group("fixtures", $2)
  else if ($2 !~ /\.ts$/) add_to_group(folder, $2)
}
END {
  for (root in roots) need(roots[root])
  for (done = 1; done <= queued; done++) if (queue[done] ~ /\.m?[jt]sx?$/) scan(queue[done])
  for (at = 1; at <= tracked; at++) if (order[at] in needed) print entry[order[at]]
}

function folder_of(path) {
  sub(/[^\/]*$/, "", path)
  return path
}
function add_to_group(name, path) { group[name, ++size[name]] = path }
function need(path) {
  if (!(path in entry) || path in needed) return
  needed[path]
  queue[++queued] = path
}
function need_group(name, at) {
  for (at = 1; at <= size[name]; at++) need(group[name, at])
}
function scan(path, folder, is_test_code, line, rest, name) {
  folder = folder_of(path)
  is_test_code = path ~ /^(test|sim|bench)\/|\.test\.ts$/
  if (is_test_code) need_group(folder)
  while ((getline line <path) > 0) {
    if (line ~ /^ *(\/?\*|\/\/)|^import type /) continue
    for (rest = line; match(rest, /"[^" ]+\.[a-z]+"/); rest = substr(rest, RSTART + RLENGTH)) {
      name = substr(rest, RSTART + 1, RLENGTH - 2)
      if (name ~ /\.test\.ts$/) continue
      need(name)
      name = "/" folder name
      gsub(/\/\.\//, "/", name)
      while (sub(/\/[^\/.]+\/\.\.\//, "/", name)) continue
      need(substr(name, 2))
    }
    if (!is_test_code) continue
    if (line ~ /fixtures/) need_group("fixtures")
    for (rest = line; match(rest, /[A-Za-z0-9_-]+\.md/); rest = substr(rest, RSTART + RLENGTH)) need_group(substr(rest, RSTART, RLENGTH))
  }
  close(path)
}
