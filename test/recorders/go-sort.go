//go:build ignore

// Prints src/base/testdata/go-sort.txt. src/base/go-sort.test.ts generates the same inputs.
package main

import (
	"fmt"
	"hash/crc32"
	"sort"
)

type item struct{ value, position int }

type byValue []item

func (s byValue) Len() int           { return len(s) }
func (s byValue) Less(a, b int) bool { return s[a].value < s[b].value }
func (s byValue) Swap(a, b int)      { s[a], s[b] = s[b], s[a] }

func valueOf(kind string, index, length, random int) int {
	switch kind {
	case "random":
		return random
	case "few":
		return random % 5
	case "ascending":
		return index / 3
	case "descending":
		return (length - index) / 3
	case "saw":
		return index % 17
	case "organ":
		if index > length/2 {
			return length - index
		}
		return index
	case "almost":
		if random%20 == 0 {
			return random % (length + 1)
		}
		return index
	}
	return 1
}

func checksum(kind string, length int, reversed bool) uint32 {
	random := uint32(length*7 + len(kind))
	items := make(byValue, length)
	for index := range items {
		random = random*1664525 + 1013904223
		items[index] = item{valueOf(kind, index, length, int(random>>8)), index}
	}
	if reversed {
		sort.Sort(sort.Reverse(items))
	} else {
		sort.Sort(items)
	}
	sum := crc32.NewIEEE()
	for _, each := range items {
		fmt.Fprintf(sum, "%d,", each.position)
	}
	return sum.Sum32()
}

func main() {
	for _, kind := range []string{"random", "few", "ascending", "descending", "equal", "saw", "organ", "almost"} {
		for _, length := range []int{0, 1, 5, 12, 13, 30, 49, 50, 51, 100, 333, 1000, 5000} {
			for _, reversed := range []bool{false, true} {
				fmt.Println(kind, length, reversed, checksum(kind, length, reversed))
			}
		}
	}
}
