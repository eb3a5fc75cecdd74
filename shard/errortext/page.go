package errortext

import (
	"slices"
	"strings"
)

var (
	// hiddenParts are the beginnings and ends of what a browser does not show.
	hiddenParts = [][2]string{{"<!--", "-->"}, {"<script", "</script>"}, {"<style", "</style>"}}
	// inlineTags do not end a phrase.
	inlineTags = []string{"a", "b", "i", "em", "strong", "span"}
	entities   = strings.NewReplacer(
		"&amp;", "&", "&lt;", "<", "&gt;", ">", "&quot;", `"`,
		"&apos;", "'", "&#39;", "'", "&#x27;", "'", "&nbsp;", " ")
)

// pageText returns the phrases of an HTML or XML document, or nothing for a text without an end tag. It leaves out the
// text after the last tag: a long page is truncated, and where the cut falls varies with the IDs earlier in the page.
func pageText(page string) (found phraseList) {
	if !strings.Contains(page, "</") {
		return nil
	}
	page = strings.ReplaceAll(page, "<![CDATA[", "")
	page = strings.ReplaceAll(page, "]]>", "")
	folded := []byte(page)
	for i, b := range folded {
		folded[i] = lower(b)
	}
	var phrase []byte
	for rest := string(folded); rest != ""; {
		if rest[0] != '<' || strings.HasPrefix(rest, "< ") {
			phrase = append(phrase, page[len(page)-len(rest)])
			rest = rest[1:]
			continue
		}
		var name string
		name, rest = cutTag(rest)
		if !slices.Contains(inlineTags, name) || rest == "" {
			found.add(entities.Replace(string(phrase)))
			phrase = phrase[:0]
		}
	}
	return found
}

// cutTag removes the tag or the hidden part with which a text in lower case begins.
func cutTag(text string) (name, rest string) {
	end := ">"
	for _, hidden := range hiddenParts {
		if strings.HasPrefix(text, hidden[0]) {
			end = hidden[1]
		}
	}
	tag, rest, _ := strings.Cut(text, end)
	name, _, _ = strings.Cut(strings.TrimLeft(tag, "</"), " ")
	return name, rest
}
