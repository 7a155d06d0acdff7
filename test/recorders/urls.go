//go:build ignore

//go:debug urlstrictcolons=0

// Reads src/base/testdata/urls.jsonl from standard input, parses the first element of every line with url.Parse, and
// prints the file with the new results.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"net/url"
	"os"
	"strings"
)

func resultOf(text string) []string {
	parsed, err := url.Parse(text)
	if err != nil {
		return []string{text, err.Error()}
	}
	return []string{text, parsed.String(), parsed.Hostname(), parsed.Port()}
}

func quote(text string) string {
	var quoted strings.Builder
	encoder := json.NewEncoder(&quoted)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(text); err != nil {
		log.Fatal(err)
	}
	return strings.TrimSuffix(quoted.String(), "\n")
}

func main() {
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var line []string
		if err := input.Decode(&line); err != nil {
			log.Fatal(err)
		}
		fields := resultOf(line[0])
		for index, field := range fields {
			fields[index] = quote(field)
		}
		fmt.Printf("[%s]\n", strings.Join(fields, ", "))
	}
}
